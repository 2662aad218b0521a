"""Web server for a user study. It serves pages and images, and saves each answer before acknowledging it."""

import sqlite3
import time
from collections import OrderedDict
from collections.abc import Callable
from pathlib import Path

from starlette.applications import Starlette
from starlette.concurrency import run_in_threadpool
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import FileResponse, HTMLResponse, JSONResponse, Response
from starlette.routing import Route

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.tools.survey.answers import MOST_BYTES, AnswerStore, Progress, parse_json, read_answer
from dlvr_plugin.tools.survey.pages import build_page
from dlvr_plugin.tools.survey.study import FRAMES, SITE, Participant

_MAX_BUCKETS = 10_000  # bounds memory use regardless of the number of clients
_HEADERS = {
    'X-Content-Type-Options': 'nosniff',
    'X-Frame-Options': 'DENY',
    'Referrer-Policy': 'no-referrer',  # page URLs contain access tokens
    'Cross-Origin-Resource-Policy': 'same-origin',
    'X-Robots-Tag': 'noindex',
}
_MEDIA_TYPES = {'.png': 'image/png', '.webp': 'image/webp'}


class RateLimit:
    """Token bucket rate limiter with a sustained rate of ``per_second`` requests and a burst size of ``burst``.

    >>> limit = RateLimit(per_second=1, burst=2, clock=lambda: 0.0)
    >>> [limit.allows('somebody') for _ in range(3)]
    [True, True, False]
    """

    def __init__(self, *, per_second: float, burst: float, clock: Callable[[], float] = time.monotonic) -> None:
        self.per_second, self.burst, self._clock = per_second, burst, clock
        self._buckets: OrderedDict[str, tuple[float, float]] = OrderedDict()  # name -> (tokens left, update time)

    def allows(self, name: str) -> bool:
        """Return True and consume a token if the client is within its rate limit."""
        left, since = self._buckets.get(name, (self.burst, 0.0))
        left = min(self.burst, left + (self._clock() - since) * self.per_second)
        passes = left >= 1
        self._buckets[name] = (left - passes, self._clock())
        self._buckets.move_to_end(name)
        while len(self._buckets) > _MAX_BUCKETS:
            self._buckets.popitem(last=False)
        return passes


class SurveyServer:
    """Web server for a user study. The ASGI application is available as the ``app`` attribute.

    Args:
        folder: The study folder.
        store: The database in which answers are saved.
        answers: Rate limit for API calls, per participant.
        pictures: Rate limit for image requests, per client address.
        failures: Rate limit for 404 responses, per client address. Deters guessing of participant tokens.
    """

    def __init__(
        self,
        folder: Path,
        store: AnswerStore,
        *,
        answers: RateLimit | None = None,
        pictures: RateLimit | None = None,
        failures: RateLimit | None = None,
    ) -> None:
        self.frames, self.store = folder / SITE / FRAMES, store
        self._files = {name for stimulus in store.study.stimuli for name in stimulus.files}
        self._participants = {each.token: each for each in store.study.participants}
        self._answers = answers or RateLimit(per_second=5, burst=60)
        self._pictures = pictures or RateLimit(per_second=400, burst=4000)
        self._failures = failures or RateLimit(per_second=0.5, burst=30)
        self.app = Starlette(
            routes=[
                Route(f'/{FRAMES}/{{name}}', self._picture),
                Route('/{token}.html', self._page),
                Route('/{token}/progress', self._progress),
                Route('/{token}/consent', self._consent, methods=['POST']),
                Route('/{token}/answers', self._answer, methods=['POST']),
            ],
            exception_handlers={
                HTTPException: self._handle_http_error,
                DataError: self._handle_data_error,
                sqlite3.OperationalError: self._unavailable,  # the disk is full, or the database stayed locked too long
            },
        )

    def _participant(self, request: Request) -> Participant:
        """Return the participant identified by the request's token.

        Raises:
            HTTPException: If the token is unknown or the rate limit is exceeded.
        """
        participant = self._participants.get(request.path_params['token'])
        if participant is None:
            raise HTTPException(404)
        if not self._answers.allows(participant.token):
            raise HTTPException(429, headers={'Retry-After': '2'})
        return participant

    async def _page(self, request: Request) -> Response:
        page = await run_in_threadpool(build_page, self.store.study, self._participant(request))
        return HTMLResponse(page, headers={**_HEADERS, 'Cache-Control': 'no-store'})

    async def _picture(self, request: Request) -> Response:
        name = request.path_params['name']
        if name not in self._files:  # only the study's own images can be requested
            raise HTTPException(404)
        if not self._pictures.allows(_address(request)):
            raise HTTPException(429, headers={'Retry-After': '2'})
        path = self.frames / name
        headers = {**_HEADERS, 'Cache-Control': 'private, max-age=86400, immutable'}
        return FileResponse(path, media_type=_MEDIA_TYPES[path.suffix], headers=headers)

    async def _progress(self, request: Request) -> Response:
        participant = self._participant(request)
        return _as_json(await run_in_threadpool(self.store.progress, participant.token))

    async def _consent(self, request: Request) -> Response:
        participant = self._participant(request)
        content = parse_json(await _read_body(request))
        language = content.get('language') if isinstance(content, dict) else None
        if not isinstance(language, str) or language not in self.store.study.texts:
            raise DataError('invalid consent request: the language is not supported by this study')
        await run_in_threadpool(self.store.consent, participant.token, language)
        return _as_json(await run_in_threadpool(self.store.progress, participant.token))

    async def _answer(self, request: Request) -> Response:
        participant = self._participant(request)
        answer = read_answer(parse_json(await _read_body(request)), self.store.study, participant)
        before = await run_in_threadpool(self.store.progress, participant.token)
        if not before.consented:
            raise DataError('the participant must give consent before answering')
        outcome = await run_in_threadpool(self.store.add, participant.token, answer)
        progress = await run_in_threadpool(self.store.progress, participant.token)
        return _as_json(progress, 409 if outcome == 'refused' else 200)

    async def _handle_http_error(self, request: Request, error: Exception) -> Response:
        assert isinstance(error, HTTPException)
        status, headers = error.status_code, {**_HEADERS, **(error.headers or {})}
        if status == 404 and not self._failures.allows(_address(request)):
            status, headers = 429, {**headers, 'Retry-After': '10'}
        return JSONResponse({'refused': status}, status, headers=headers)

    async def _handle_data_error(self, request: Request, error: Exception) -> Response:
        return JSONResponse({'refused': str(error)}, 400, headers=_HEADERS)

    async def _unavailable(self, request: Request, error: Exception) -> Response:
        return JSONResponse({'refused': 503}, 503, headers={**_HEADERS, 'Retry-After': '5'})


def _as_json(progress: Progress, status: int = 200) -> Response:
    return JSONResponse(progress._asdict(), status, headers={**_HEADERS, 'Cache-Control': 'no-store'})


def _address(request: Request) -> str:
    return request.client.host if request.client else ''


async def _read_body(request: Request) -> bytes:
    """Return the body of a same-origin JSON request.

    Raises:
        HTTPException: If the content type is not JSON, the body is too large, or the request is cross-origin.
    """
    if request.headers.get('content-type', '').split(';')[0].strip() != 'application/json':
        raise HTTPException(415)  # browsers can send other content types cross-origin without a preflight request
    origin = request.headers.get('origin')
    if origin is not None and origin.split('://')[-1] != request.headers.get('host'):
        raise HTTPException(403)
    body = bytearray()
    async for chunk in request.stream():
        body += chunk
        if len(body) > MOST_BYTES:
            raise HTTPException(413)
    return bytes(body)
