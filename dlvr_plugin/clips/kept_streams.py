"""Streams of a source beside its restored video: what they are, and their packets, copied or encoded."""

from collections.abc import Iterable, Iterator
from fractions import Fraction
from typing import Literal

import av
from av.audio.stream import AudioStream
from av.container import InputContainer, OutputContainer
from av.packet import Packet
from av.stream import AttachmentStream, Disposition, Stream

from dlvr_plugin.clips.encoded_streams import Codec, EncodedSound, EncodedText, add_encoded, name_layout
from dlvr_plugin.core.choices import Kind

Way = Literal['copy'] | Codec
"""How a stream gets into a result: as it is, or by an encoder."""

_OF_TYPES: dict[str, Kind] = {
    'audio': 'audio', 'subtitle': 'subtitles', 'attachment': 'attachments', 'video': 'videos'
}  # fmt: skip
_OF_CONTAINERS = ('major_brand', 'minor_version', 'compatible_brands', 'encoder', 'creation_time')  # others are written
_LEAST_SECONDS = Fraction(1, 1000)  # between packets whose times would not rise


def kind_of(stream: Stream) -> Kind:
    """Return by which word of ``KINDS`` a stream is known."""
    return 'covers' if is_picture(stream) else _OF_TYPES.get(stream.type, 'data')


def is_picture(stream: Stream) -> bool:
    """Tell whether a stream is the picture of a cover, a single packet."""
    return bool(stream.disposition & Disposition.attached_pic)


def is_empty(stream: Stream) -> bool:
    """Tell whether a source announces sound of which nothing comes, as a muted or a cut-off recording may."""
    return isinstance(stream, AudioStream) and stream.codec_context is not None and not stream.codec_context.sample_rate


def describe_stream(stream: Stream) -> str:
    """Return what a stream is, in words; one that FFmpeg has no decoder for may lack a name."""
    known = stream.codec_context.name if stream.codec_context is not None else getattr(stream, 'name', None)
    name = known or ', '.join(['of an unknown kind', *filter(None, [stream.metadata.get('handler_name')])])
    kind = 'cover' if is_picture(stream) else stream.type
    return f'{kind} stream {stream.index} ({"".join(filter(str.isprintable, name))})'


def streams_beside(source: InputContainer, restored: Stream) -> Iterator[Stream]:
    """Return the streams of a source but the restored one, and but what muxers make of the metadata.

    These are the clock, and the names of chapters.
    """
    num_chapters = len(source.chapters())
    has_clock = 'timecode' in restored.metadata
    for stream in source.streams:
        if stream.index == restored.index:
            continue
        if stream.type == 'data' and 'mp4' in source.format.name:
            is_clock = has_clock and 'timecode' in stream.metadata
            is_names = 0 < num_chapters == stream.frames and stream.name == 'bin_data'
            if is_clock or is_names:
                continue
        yield stream


class KeptStream:
    """A stream of a source in the file that is written.

    Raises:
        ValueError: The container does not take it. FFmpegError: likewise.
    """

    def __init__(self, target: OutputContainer, source: InputContainer, stream: Stream, way: Way) -> None:
        self.has_packets = True
        self._last: int | None = None
        # MP4 demands that times of sound and video rise; in Matroska, packets may be shorter than its millisecond.
        self._least_step = int(stream.type in ('audio', 'video') and target.format.name != 'matroska')
        self._encoded: EncodedSound | EncodedText | None = None
        if isinstance(stream, AttachmentStream):
            target.add_attachment(stream.name or 'attachment', stream.mimetype or '', stream.data)
            self.has_packets = False
        elif is_picture(stream) and target.format.name == 'matroska':  # which keeps covers as attachments
            target.add_attachment(*_picture_file(source, stream))
            self.has_packets = False
        elif way == 'copy':
            self._copy = target.add_stream_from_template(stream, opaque=True)
            name_layout(self._copy)
            copy_stream_facts(stream, self._copy)
        else:
            self._encoded = add_encoded(target, stream, way)
            copy_stream_facts(stream, self._encoded.stream)

    def packets(self, packet: Packet) -> Iterable[Packet]:
        """Return what is written for a packet of the source."""
        if self._encoded is not None:
            return self._encoded.encode(packet)
        if packet.dts is not None and self._last is not None and packet.dts < self._last + self._least_step:
            packet.dts = self._last + max(self._least_step, round(_LEAST_SECONDS / packet.time_base))
            packet.pts = packet.dts if packet.pts is None else max(packet.pts, packet.dts)
        self._last = packet.dts if packet.dts is not None else self._last
        packet.stream = self._copy
        return (packet,)

    def end(self) -> Iterable[Packet]:
        """Return what is left after the last packet."""
        return () if self._encoded is None else self._encoded.end()


def _picture_file(source: InputContainer, stream: Stream) -> tuple[str, str, bytes]:
    """Return the name, the type and the content of a cover."""
    codec = stream.codec_context.name
    kind = 'jpeg' if codec == 'mjpeg' else codec
    name = stream.metadata.get('filename') or f'cover.{"jpg" if kind == "jpeg" else kind}'
    with av.open(source.name) as again:  # which leaves the packets of the other to be copied
        content = next(bytes(packet) for packet in again.demux([again.streams[stream.index]]) if packet.size)
    return name, stream.metadata.get('mimetype') or f'image/{kind}', content


def copy_stream_facts(source: Stream, copy: Stream) -> None:
    """Copy language, title, disposition and the like."""
    copy.metadata.update({key: text for key, text in source.metadata.items() if key.lower() not in _OF_CONTAINERS})
    copy.disposition = source.disposition


def copy_metadata(source: InputContainer, target: OutputContainer) -> None:
    """Copy what a file says of itself."""
    target.metadata.update({key: text for key, text in source.metadata.items() if key not in _OF_CONTAINERS[:4]})
