"""Copies or re-encodes the audio, subtitle and other streams of a source for the restored video."""

from collections.abc import Iterable, Iterator
from fractions import Fraction
from typing import Literal

import av
from av.audio.frame import AudioFrame
from av.audio.resampler import AudioResampler
from av.audio.stream import AudioStream
from av.container import InputContainer, OutputContainer
from av.packet import Packet
from av.stream import AttachmentStream, Disposition, Stream
from av.subtitles.stream import SubtitleStream

from dlvr_plugin.core.choices import Kind

Codec = Literal['flac', 'alac', 'aac', 'srt', 'mov_text']

_LAYOUTS = ('mono', 'stereo', '2.1', '4.0', '5.0', '5.1', '6.1', '7.1')  # of so many channels, where a file names none
_BITS_OF_CHANNEL = 128_000  # a second, of AAC: sound that was coded before is to lose nothing more
_GAP = Fraction(1, 20)  # seconds; below that, clocks are rounded


class EncodedSound:
    """Sound in the file that is written, as its ``stream``; what cannot be decoded becomes a gap."""

    def __init__(self, target: OutputContainer, source: AudioStream, codec: Codec) -> None:
        self._source, encoder = source.codec_context, av.Codec(codec, 'w')
        rate, channels = self._source.sample_rate, self._source.layout.nb_channels
        rate = min(encoder.audio_rates or [rate], key=lambda each: (each < rate, abs(each - rate)))
        bits = 32 if self._source.codec.lossless and self._source.format.bits > 16 else 16
        stream = target.add_stream(codec, rate=rate)
        assert isinstance(stream, AudioStream)
        self.stream, self._context = stream, stream.codec_context
        self._context.layout = _LAYOUTS[min(channels, len(_LAYOUTS)) - 1]
        self._context.format = min(encoder.audio_formats or [], key=lambda each: abs(each.bits - bits))
        if codec == 'aac':
            self._context.bit_rate = _BITS_OF_CHANNEL * channels
        self._clock = Fraction(1, rate)
        self._form: object = None
        self._resampler: AudioResampler | None = None
        self._next: int | None = None  # when the next sample is heard
        self._end = 0  # of what was encoded

    def encode(self, packet: Packet) -> Iterator[Packet]:
        """Return what is written for a packet of the source."""
        try:
            frames = self._source.decode(packet)
        except av.FFmpegError:
            return
        yield from self._encode(frames)

    def end(self) -> Iterator[Packet]:
        """Return what is left after the last packet."""
        yield from self._encode(self._source.decode(None))
        yield from self._encode_resampled(None)
        yield from self._timed(self.stream.encode(None))

    def _encode(self, frames: Iterable[AudioFrame]) -> Iterator[Packet]:
        for frame in frames:
            form = frame.format.name, frame.layout.name, frame.sample_rate
            if form != self._form:  # television changes the number of channels between programmes
                yield from self._encode_resampled(None)
                self._form = form
                self._resampler = AudioResampler(self._context.format, self._context.layout, self._context.sample_rate)
            yield from self._encode_resampled(frame)

    def _encode_resampled(self, frame: AudioFrame | None) -> Iterator[Packet]:
        for each in self._resampler.resample(frame) if self._resampler is not None else ():
            if each is None:
                continue
            if each.pts is not None and each.time_base is not None:
                time = round(each.pts * each.time_base / self._clock)
                if self._next is None or abs(time - self._next) * self._clock > _GAP:
                    self._next = time
            self._next = self._next or 0
            each.pts, each.time_base = self._next, self._clock
            self._next += each.samples
            yield from self._timed(self.stream.encode(each))

    def _timed(self, packets: Iterable[Packet]) -> Iterator[Packet]:
        """Give a time to those without one: the last ones, of some encoders."""
        for packet in packets:
            if packet.size == 0 or packet.pts is None:
                packet.pts = packet.dts = self._end
            self._end = packet.pts + (packet.duration or 0)
            yield packet


class EncodedText:
    """Subtitles of text in the file that is written, as its ``stream``."""

    def __init__(self, target: OutputContainer, source: SubtitleStream, codec: Codec) -> None:
        self._source = source.codec_context
        self._source.open(strict=False)  # which makes the header, of styles
        stream = target.add_stream(codec)
        assert isinstance(stream, SubtitleStream)
        self.stream, self._context = stream, stream.codec_context
        self.stream.time_base = source.time_base
        self._context.subtitle_header = self._source.subtitle_header

    def encode(self, packet: Packet) -> Iterator[Packet]:
        """Return what is written for a packet of the source."""
        text = self._source.decode2(packet)
        if text is not None:
            made = self._context.encode_subtitle(text)
            made.pts, made.dts, made.duration, made.time_base = (
                packet.pts,
                packet.pts,
                packet.duration,
                packet.time_base,
            )
            made.stream = self.stream
            yield made

    def end(self) -> Iterable[Packet]:
        """Return nothing: no text is held back."""
        return ()


def add_encoded(target: OutputContainer, source: Stream, codec: Codec) -> EncodedSound | EncodedText:
    """Add a stream of sound or text to a file, by an encoder that ``find_encoder`` has named."""
    if isinstance(source, SubtitleStream):
        return EncodedText(target, source, codec)
    assert isinstance(source, AudioStream)
    return EncodedSound(target, source, codec)


def find_encoder(stream: Stream, container: str) -> Codec | None:
    """Return by what a stream is encoded that a container does not take, None for what cannot be.

    It is what players of the container know; sound that was lossless stays so.
    """
    is_apple = container in ('mp4', 'mov')
    if isinstance(stream, AudioStream) and stream.codec_context is not None:
        return 'flac' if not is_apple else 'alac' if stream.codec_context.codec.lossless else 'aac'
    if isinstance(stream, SubtitleStream) and stream.codec_context is not None and stream.codec_context.codec.text_sub:
        return 'mov_text' if is_apple else 'srt'
    return None


def name_layout(copy: Stream) -> None:
    """Name the places of channels where a source has only their number, which not all containers can write."""
    if isinstance(copy, AudioStream):
        layout = copy.codec_context.layout
        if layout.name == f'{layout.nb_channels} channels' and layout.nb_channels <= len(_LAYOUTS):
            copy.codec_context.layout = _LAYOUTS[layout.nb_channels - 1]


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
