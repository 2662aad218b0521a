// A/B image viewer: image loading, layout, zoom and pan.
//
// The page must define these hooks:
// - describePicture(side) returns the alt text of an image.
// - pictureMissing() reports that an image failed to load.
// - afterPlacing(left, top, scale) runs after each zoom or pan.
// - showsOneSide() returns true if clicking the image should call showOtherSide().

const SIDES = ['a', 'b'];
const state = {clip: 0, frame: 0, a: data.first_shown[0], b: data.first_shown[1], mode: 'toggle', shown: 'a'};
// x and y are the viewport center as fractions of the image size. A zoom of 1 fits the whole frame. These values are
// independent of the comparison mode and the clip size.
const view = {zoom: 1, x: 0.5, y: 0.5};
const LARGEST_PIXEL = 32;
const CLICK_DISTANCE = 4;
const PRELOADED = [1, 2, 3, -1];

function clip() {
  return data.clips[state.clip];
}

function pane(side) {
  return byId(`pane-${side}`);
}

// LRU cache of images, keyed by side, clip, method and frame. Each side needs its own elements, because A and B may
// show the same method and a DOM element can have only one parent.
const images = new Map();

/** Return a promise for a fully decoded image, which can be displayed without flicker. */
function loadImage(side, method, frame, clipIndex = state.clip) {
  const key = [side, clipIndex, method, frame].join('/');
  const loading = images.get(key) ?? startLoading(key, data.clips[clipIndex].methods[method].urls[frame]);
  images.delete(key);
  images.set(key, loading);
  const limit = Math.max(48, 2 * clip().frames.length + 8);
  for (const oldest of images.keys()) {
    if (images.size <= limit) break;
    images.delete(oldest);
  }
  return loading;
}

function startLoading(key, url) {
  const image = make('img', {src: url, draggable: false});
  const loading = image.decode().then(() => image);
  loading.catch(() => images.delete(key)); // allow a retry
  return loading;
}

let pictureRequest = 0;

/** Display the current frame on both sides at the same time. A newer call cancels an older one. */
async function showPictures() {
  const request = ++pictureRequest;
  const {frame} = state;
  try {
    const loaded = await Promise.all(SIDES.map((side) => loadImage(side, state[side], frame)));
    if (request !== pictureRequest) return;
    SIDES.forEach((side, index) => {
      loaded[index].alt = describePicture(side);
      pane(side).replaceChildren(loaded[index]);
    });
    byId('message').hidden = true;
    preloadNeighbours();
  } catch {
    if (request === pictureRequest) pictureMissing();
  }
}

function preloadNeighbours() {
  const count = clip().frames.length;
  for (const step of PRELOADED) {
    const frame = (state.frame + step + count) % count;
    for (const side of SIDES) loadImage(side, state[side], frame).catch(() => {}); // errors are reported on display
  }
}

function showMessage(text) {
  byId('message').textContent = text;
  byId('message').hidden = false;
}

/** Return the image size, the viewport size in CSS pixels, and the fitted and current scale. */
function layOut() {
  const [height, width] = clip().size;
  const box = {width: pane('a').clientWidth, height: pane('a').clientHeight};
  const fit = Math.min(box.width / width, box.height / height);
  return {width, height, box, fit, scale: fit * view.zoom};
}

/** Clamp the viewport center so that the image fills the viewport, or is centered if it is smaller. */
function keepInside(middle, shown, available) {
  const margin = Math.min(available / shown / 2, 0.5);
  return clamp(middle, margin, 1 - margin);
}

function placePictures() {
  SIDES.forEach((side) => snapToScreen(pane(side)));
  const {width, height, box, scale} = layOut();
  if (!box.width) return;
  view.x = keepInside(view.x, width * scale, box.width);
  view.y = keepInside(view.y, height * scale, box.height);
  const left = toScreen(box.width / 2 - view.x * width * scale);
  const top = toScreen(box.height / 2 - view.y * height * scale);
  const {style, dataset} = byId('stage');
  style.setProperty('--left', `${left}px`);
  style.setProperty('--top', `${top}px`);
  style.setProperty('--scale', scale);
  dataset.zoomed = view.zoom > 1;
  dataset.pixels = view.zoom > 1 && scale > 1; // nearest-neighbor when zoomed in, smooth when only fitted
  byId('zoom-value').textContent = `${Math.round(100 * scale * devicePixelRatio)}%`;
  afterPlacing(left, top, scale);
}

/** Align a pane to the device pixel grid. Otherwise the browser would resample and blur its image. */
function snapToScreen(element) {
  // Browsers round to either CSS or device pixels, so align to both (every 4th CSS pixel at a pixel ratio of 1.25).
  const step = [1, 2, 3, 4].find((count) => Number.isInteger(count * devicePixelRatio)) ?? 1;
  const distance = (place) => Math.ceil(place / step - 1e-6) * step - place;
  const {style} = element;
  style.margin = '0';
  const box = element.getBoundingClientRect();
  style.margin = `${distance(box.top)}px 0 0 ${distance(box.left)}px`;
}

/** Round a position in CSS pixels to the nearest device pixel. */
function toScreen(place) {
  return Math.round(place * devicePixelRatio) / devicePixelRatio;
}

/** Zoom around a fixed point, given relative to the viewport center. */
function zoomAt(factor, x = 0, y = 0) {
  const {width, height, fit, scale} = layOut();
  const smallest = Math.min(1, 1 / (fit * devicePixelRatio));
  view.zoom = clamp(view.zoom * factor, smallest, Math.max(1, LARGEST_PIXEL / fit));
  const change = 1 / scale - 1 / (fit * view.zoom);
  view.x += x / width * change;
  view.y += y / height * change;
  placePictures();
}

function panBy(x, y) {
  const {width, height, scale} = layOut();
  view.x -= x / (width * scale);
  view.y -= y / (height * scale);
  placePictures();
}

function zoomToFit() {
  Object.assign(view, {zoom: 1, x: 0.5, y: 0.5});
  placePictures();
}

function zoomToActual() {
  zoomAt(1 / (layOut().scale * devicePixelRatio));
}

/** Convert client coordinates to an offset from the center of the pane that contains the point. */
function fromMiddle(x, y) {
  const boxes = SIDES.map((side) => pane(side).getBoundingClientRect());
  const box = state.mode === 'side' && x > boxes[1].left ? boxes[1] : boxes[0];
  return [x - box.left - box.width / 2, y - box.top - box.height / 2];
}

const pointers = new Map();
let pressed = null; // position of the first pointer press, while the gesture may still be a click

function middleOf(points) {
  return [0, 1].map((axis) => points.reduce((sum, point) => sum + point[axis], 0) / points.length);
}

function distanceOf([one, two]) {
  return two ? Math.hypot(one[0] - two[0], one[1] - two[1]) : 0;
}

function startGesture(event) {
  if (event.button !== 0 || event.target.matches('[role="slider"]')) return;
  byId('stage').setPointerCapture(event.pointerId);
  pressed = pointers.size ? null : [event.clientX, event.clientY];
  pointers.set(event.pointerId, [event.clientX, event.clientY]);
}

function continueGesture(event) {
  if (!pointers.has(event.pointerId)) return;
  const point = [event.clientX, event.clientY];
  if (pressed && distanceOf([pressed, point]) < CLICK_DISTANCE) return;
  pressed = null;
  const before = [...pointers.values()];
  pointers.set(event.pointerId, point);
  const after = [...pointers.values()];
  const [from, to] = [middleOf(before), middleOf(after)];
  panBy(to[0] - from[0], to[1] - from[1]);
  if (after.length > 1) zoomAt(distanceOf(after) / Math.max(distanceOf(before), 1), ...fromMiddle(...to));
}

function endGesture(event) {
  const wasClick = pressed && event.type === 'pointerup';
  pointers.delete(event.pointerId);
  pressed = null;
  if (wasClick && showsOneSide()) showOtherSide();
}

function setUpViewer() {
  const stage = byId('stage');
  stage.addEventListener('pointerdown', startGesture);
  stage.addEventListener('pointermove', continueGesture);
  stage.addEventListener('pointerup', endGesture);
  stage.addEventListener('pointercancel', endGesture);
  stage.addEventListener('wheel', (event) => {
    event.preventDefault();
    const unit = [1, 16, 400][event.deltaMode]; // pixels, lines, pages
    zoomAt(2 ** clamp(-event.deltaY * unit / 300, -1, 1), ...fromMiddle(event.clientX, event.clientY));
  }, {passive: false});
  byId('zoom-in').addEventListener('click', () => zoomAt(1.5));
  byId('zoom-out').addEventListener('click', () => zoomAt(1 / 1.5));
  byId('zoom-fit').addEventListener('click', zoomToFit);
  byId('zoom-actual').addEventListener('click', zoomToActual);
  new ResizeObserver(placePictures).observe(stage);
}
