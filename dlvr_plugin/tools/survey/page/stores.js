// Answer storage backends: the server that delivered the page, or a file that the participant downloads and sends in.
//
// load(), consent() and save(answer) all return the participant's progress as {consented, answered}. On failure, they
// throw a StoreError. Its name is the key of the message to display, and its retry flag is true for temporary errors.

class StoreError extends Error {
  constructor(name, retry, progress = null) {
    super(name);
    Object.assign(this, {name, retry, progress});
  }
}

const serverStore = {
  load() {
    return callServer('progress');
  },
  consent() {
    return callServer('consent', {language});
  },
  save(answer) {
    return callServer('answers', answer);
  },
};

async function callServer(what, body = null) {
  const sent = body && {method: 'POST', headers: {'Content-Type': 'application/json'}, body: JSON.stringify(body)};
  const response = await fetch(`${data.token}/${what}`, {cache: 'no-store', credentials: 'omit', ...sent})
    .catch(() => { throw new StoreError('offline', true); });
  if (response.status === 429) throw new StoreError('too_fast', true);
  if (response.status >= 500) throw new StoreError('offline', true);
  const progress = await response.json().catch(() => { throw new StoreError('offline', true); });
  if (response.status === 409) throw new StoreError('elsewhere', false, progress);
  if (!response.ok) throw new StoreError('refused', false);
  return progress;
}

const STORED = `dlvr-survey/${data.study}/${data.token}`;

const fileStore = {
  load() {
    return progressOf(readStored());
  },
  consent() {
    const stored = readStored();
    return writeStored({...stored, language: stored.language ?? language});
  },
  save(answer) {
    const stored = readStored(); // another tab may have added answers
    const turn = data.clips[stored.answers.length]?.id;
    if (stored.answers.some((each) => each.submission === answer.submission)) return progressOf(stored);
    if (turn !== answer.turn) throw new StoreError('elsewhere', false, progressOf(stored));
    return writeStored({...stored, answers: [...stored.answers, answer]});
  },
};

function progressOf(stored) {
  return {consented: stored.language !== null, answered: stored.answers.length};
}

/**
 * A local page may start running before Chromium has registered its URL. If it accesses localStorage at that point, it
 * is left with an empty storage that is never saved. A lock query resolves only after registration, so wait for one.
 */
async function untilStorageIsReady() {
  await navigator.locks?.query().catch(() => {});
}

function readStored() {
  try {
    return JSON.parse(localStorage.getItem(STORED)) ?? {language: null, answers: []};
  } catch {
    throw new StoreError('no_storage', false);
  }
}

function writeStored(stored) {
  try {
    localStorage.setItem(STORED, JSON.stringify(stored));
  } catch {
    throw new StoreError('no_storage', false);
  }
  return progressOf(stored);
}

function fromHex(text) {
  return Uint8Array.from(text.match(/../g), (pair) => parseInt(pair, 16));
}

function toHex(buffer) {
  return [...new Uint8Array(buffer)].map((byte) => byte.toString(16).padStart(2, '0')).join('');
}

/** Build the answer file: a JSON payload string and its HMAC signature, computed with the participant's key. */
async function signedFile() {
  const payload = JSON.stringify({study: data.study, participant: data.token, ...readStored()});
  const algorithm = {name: 'HMAC', hash: 'SHA-256'};
  const key = await crypto.subtle.importKey('raw', fromHex(data.key), algorithm, false, ['sign']);
  const signature = toHex(await crypto.subtle.sign(algorithm, key, new TextEncoder().encode(payload)));
  return JSON.stringify({payload, signature});
}

const store = data.key ? fileStore : serverStore;
const PENDING = `${STORED}/pending`; // storage key for an answer that has not been acknowledged yet

function keepPending(answer) {
  try {
    if (answer) localStorage.setItem(PENDING, JSON.stringify(answer));
    else localStorage.removeItem(PENDING);
  } catch {
    // Without storage, an unacknowledged answer is lost when the page closes, and the comparison is shown again.
  }
}

function readPending() {
  try {
    return JSON.parse(localStorage.getItem(PENDING));
  } catch {
    return null;
  }
}

/** Retry a storage action with exponential backoff until it succeeds. Permanent errors are rethrown. */
async function untilDone(action) {
  for (let pause = 500; ; pause = Math.min(2 * pause, 8000)) {
    try {
      const done = await action();
      notify(null);
      return done;
    } catch (error) {
      if (!(error instanceof StoreError) || !error.retry) throw error;
      notify(error.name);
      await Promise.race([wait(pause), new Promise((resolve) => addEventListener('online', resolve, {once: true}))]);
    }
  }
}
