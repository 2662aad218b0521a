"""``dlvr survey serve``: the pages of a study on a small web server."""

import argparse
import ipaddress
import socket
from typing import Any

from dlvr_plugin.cli.arguments import LOG
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.options.arguments import input_path

_SHOWN_LINKS = 3
_GRACE_SECONDS = 5  # for requests that are being answered when the server is told to stop


def add_parser(commands: Any) -> None:
    """Add the subcommand to those of ``dlvr survey``."""
    parser = commands.add_parser(
        'serve',
        help='serve the pages of a study, and take its answers',
        description='Serve the pages of a study by a small web server, and store answers as they come.',
    )
    parser.add_argument('study', type=input_path, help='folder that dlvr survey make wrote')
    parser.add_argument('--host', default='127.0.0.1', metavar='ADDRESS', help='to listen at (default: 127.0.0.1)')
    parser.add_argument('--port', type=int, default=8000, metavar='N', help='(default: 8000; 0: any that is free)')
    parser.add_argument(
        '--proxy',
        metavar='ADDRESS',
        help='address of a trusted reverse proxy (default: none)',
    )


def run(args: argparse.Namespace) -> None:
    """Serve until it is interrupted."""
    import asyncio

    from dlvr_plugin.core.folder_lock import FolderLock, lock_inside
    from dlvr_plugin.survey.answers import AnswerStore

    try:
        import uvicorn

        from dlvr_plugin.survey.server import SurveyServer
    except ModuleNotFoundError as error:
        raise DataError(
            f"The server needs the package {error.name}, which is not installed: pip install 'dlvr_plugin[survey]'."
        ) from error
    if not 0 <= args.port <= 65535:
        raise InvalidValueError(f'--port must be 0 to 65535, got {args.port}.')
    with FolderLock(lock_inside(args.study), args.study, 'Stop that server first.'):
        store = AnswerStore(args.study)
        listener = _listen(args.host, args.port)
        host, port = listener.getsockname()[:2]
        address = f'http://{f"[{host}]" if ":" in host else host}:{port}'
        if not ipaddress.ip_address(host.split('%')[0]).is_loopback:
            LOG.warning(f'Whoever reaches {address} may load the pages by their links. Use https in front of it.')
        tokens = [each.token for each in store.study.participants]
        for token in tokens[:_SHOWN_LINKS]:
            LOG.info(f'{address}/{token}.html')
        LOG.info(f'{len(tokens)} links in all, see links.txt. Ctrl-C stops the server.')
        config = uvicorn.Config(
            SurveyServer(args.study, store).app,
            log_config=None,  # uvicorn's would close the handlers of all other logs
            log_level='warning',
            access_log=False,  # addresses of pages let in, and those of people are nobody's business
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
    except (OSError, OverflowError, UnicodeError) as error:
        raise OSError(f'Cannot listen at {host}, port {port}: {error}. Choose others by --host and --port.') from error
    return listener
