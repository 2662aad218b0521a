"""``dlvr survey serve``: host a user study on a lightweight web server."""

import argparse
import ipaddress
import socket
from typing import Any

from dlvr_plugin.cli.arguments import LOG
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.options.arguments import input_path

_SHOWN_LINKS = 3
_GRACE_SECONDS = 5  # time for in-flight requests to finish at shutdown


def add_parser(commands: Any) -> None:
    """Register the ``dlvr survey serve`` subcommand."""
    parser = commands.add_parser(
        'serve',
        help='host a user study and record the answers',
        description='Host a user study on a lightweight web server, and save each answer as it arrives.',
    )
    parser.add_argument('study', type=input_path, help='study folder created by dlvr survey make')
    parser.add_argument(
        '--host', default='127.0.0.1', metavar='ADDRESS', help='address to listen on (default: 127.0.0.1)'
    )
    parser.add_argument(
        '--port', type=int, default=8000, metavar='N', help='port to listen on; 0 picks a free port (default: 8000)'
    )
    parser.add_argument(
        '--proxy',
        metavar='ADDRESS',
        help='IP address of a reverse proxy whose X-Forwarded headers should be trusted (default: none)',
    )


def run(args: argparse.Namespace) -> None:
    """Run the server until it is interrupted."""
    import asyncio

    from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_inside
    from dlvr_plugin.tools.survey.answers import AnswerStore

    try:
        import uvicorn

        from dlvr_plugin.tools.survey.server import SurveyServer
    except ModuleNotFoundError as error:
        raise DataError(
            f'The server requires the package {error.name}, which is not installed. '
            "Install it with: pip install 'dlvr_plugin[survey]'."
        ) from error
    if not 0 <= args.port <= 65535:
        raise InvalidValueError(f'--port must be between 0 and 65535, got {args.port}.')
    with FolderLock(lock_inside(args.study), args.study, 'Stop that server first.'):
        store = AnswerStore(args.study)
        listener = _listen(args.host, args.port)
        host, port = listener.getsockname()[:2]
        address = f'http://{f"[{host}]" if ":" in host else host}:{port}'
        if not ipaddress.ip_address(host.split('%')[0]).is_loopback:
            LOG.warning(
                f'Anyone who can reach {address} and has a participant link can open the study. '
                'Run the server behind an HTTPS proxy.'
            )
        tokens = [each.token for each in store.study.participants]
        for token in tokens[:_SHOWN_LINKS]:
            LOG.info(f'{address}/{token}.html')
        LOG.info(f'All {len(tokens)} participant links are listed in links.txt. Press Ctrl-C to stop the server.')
        config = uvicorn.Config(
            SurveyServer(args.study, store).app,
            log_config=None,  # uvicorn's default config would close the handlers of all other loggers
            log_level='warning',
            access_log=False,  # an access log would expose participant tokens and IP addresses
            server_header=False,
            proxy_headers=args.proxy is not None,
            forwarded_allow_ips=args.proxy or '',
            limit_concurrency=500,
            timeout_graceful_shutdown=_GRACE_SECONDS,
        )
        try:
            asyncio.run(uvicorn.Server(config).serve(sockets=[listener]))
        except KeyboardInterrupt:
            LOG.info('Stopped.')
        finally:
            store.close()


def _listen(host: str, port: int) -> socket.socket:
    try:
        family = socket.AF_INET6 if ':' in host else socket.AF_INET
        listener = socket.socket(family)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((host, port))
        listener.listen()  # the links are printed before the server starts, and must work at once
    except (OSError, OverflowError, UnicodeError) as error:
        raise OSError(
            f'Failed to listen on {host}, port {port}: {error}. Choose a different address with --host or --port.'
        ) from error
    return listener
