// Clip playback. The page must define showPlaying() to display the playback state and update({frame}) to show a frame.

let playing = false;
let playRequest = 0;

function stepFrame(step) {
  const count = clip().frames.length;
  return update({frame: (state.frame + step + count) % count});
}

function wait(milliseconds) {
  return new Promise((resolve) => setTimeout(resolve, milliseconds));
}

/** Play both sides in sync at the clip's frame rate, or more slowly if frames do not load in time. */
async function play() {
  const request = ++playRequest;
  const isActive = () => playing && request === playRequest;
  let due = performance.now();
  while (isActive()) {
    due = Math.max(due + 1000 / clip().frame_rate, performance.now());
    await wait(due - performance.now());
    if (isActive()) await stepFrame(1);
  }
}

function togglePlay() {
  playing = !playing;
  showPlaying();
  if (playing) play();
}
