"""Copies or re-encodes audio, subtitle and other source streams into the restored video file."""

import re
from collections.abc import Iterable, Iterator, Mapping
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

_LAYOUTS = ('mono', 'stereo', '2.1', '4.0', '5.0', '5.1', '6.1', '7.1')  # the default layout for 1 to 8 channels
_AAC_BITS_PER_CHANNEL = 128_000  # the AAC bit rate per channel, high enough to avoid audible loss when re-encoding
_GAP = Fraction(1, 20)  # in seconds; smaller timestamp gaps are treated as rounding errors


class EncodedSound:
    """Re-encodes a source audio stream into ``stream`` of the output file. Undecodable packets leave a gap."""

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
            self._context.bit_rate = _AAC_BITS_PER_CHANNEL * channels
        self._clock = Fraction(1, rate)
        self._form: object = None
        self._resampler: AudioResampler | None = None
        self._next: int | None = None  # the timestamp of the next sample
        self._end = 0  # the end time of the encoded audio

    def encode(self, packet: Packet) -> Iterator[Packet]:
        """Re-encode a source packet and yield the output packets."""
        try:
            frames = self._source.decode(packet)
        except av.FFmpegError:
            return
        yield from self._encode(frames)

    def end(self) -> Iterator[Packet]:
        """Flush the decoder, resampler and encoder, and yield the remaining packets."""
        yield from self._encode(self._source.decode(None))
        yield from self._encode_resampled(None)
        yield from self._timed(self.stream.encode(None))

    def _encode(self, frames: Iterable[AudioFrame]) -> Iterator[Packet]:
        for frame in frames:
            form = frame.format.name, frame.layout.name, frame.sample_rate
            if form != self._form:  # in TV recordings, the channel count can change between programs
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
        """Fill in missing packet timestamps, which some encoders omit for their last packets."""
        for packet in packets:
            if packet.size == 0 or packet.pts is None:
                packet.pts = packet.dts = self._end
            self._end = packet.pts + (packet.duration or 0)
            yield packet


class EncodedText:
    """Re-encodes a text subtitle stream into ``stream`` of the output file."""

    def __init__(self, target: OutputContainer, source: SubtitleStream, codec: Codec) -> None:
        self._source = source.codec_context
        self._source.open(strict=False)  # this creates the style header
        stream = target.add_stream(codec)
        assert isinstance(stream, SubtitleStream)
        self.stream, self._context = stream, stream.codec_context
        self.stream.time_base = source.time_base
        self._context.subtitle_header = self._source.subtitle_header

    def encode(self, packet: Packet) -> Iterator[Packet]:
        """Re-encode a source packet and yield the output packet."""
        text = self._source.decode2(packet)
        if text is not None:
            made = self._context.encode_subtitle(text)
            made.pts = made.dts = packet.pts
            made.duration, made.time_base = packet.duration, packet.time_base
            made.stream = self.stream
            yield made

    def end(self) -> Iterable[Packet]:
        """Return an empty list, because the subtitle encoder does not buffer packets."""
        return ()


def add_encoded(target: OutputContainer, source: Stream, codec: Codec) -> EncodedSound | EncodedText:
    """Add a re-encoded audio or subtitle stream to an output file, using a codec chosen by ``find_encoder``."""
    if isinstance(source, SubtitleStream):
        return EncodedText(target, source, codec)
    assert isinstance(source, AudioStream)
    return EncodedSound(target, source, codec)


def find_encoder(stream: Stream, container: str) -> Codec | None:
    """Choose a codec for re-encoding a stream that the output container does not support.

    The chosen codec is widely supported by players, and lossless audio stays lossless. Return None if the stream cannot
    be re-encoded.
    """
    is_apple = container in ('mp4', 'mov')
    if isinstance(stream, AudioStream) and stream.codec_context is not None:
        return 'flac' if not is_apple else 'alac' if stream.codec_context.codec.lossless else 'aac'
    if isinstance(stream, SubtitleStream) and stream.codec_context is not None and stream.codec_context.codec.text_sub:
        return 'mov_text' if is_apple else 'srt'
    return None


def name_layout(copy: Stream) -> None:
    """Set a default channel layout if a stream has only a channel count, which some containers cannot store."""
    if isinstance(copy, AudioStream):
        layout = copy.codec_context.layout
        if layout.name == f'{layout.nb_channels} channels' and layout.nb_channels <= len(_LAYOUTS):
            copy.codec_context.layout = _LAYOUTS[layout.nb_channels - 1]


Way = Literal['copy'] | Codec
"""The method for transferring a stream to the output: 'copy', or the name of the codec to re-encode it with."""

_KIND_BY_TYPE: dict[str, Kind] = {
    'audio': 'audio', 'subtitle': 'subtitles', 'attachment': 'attachments', 'video': 'videos'
}  # fmt: skip
# These tags describe the source file. The muxer writes new values for them.
_CONTAINER_TAGS = ('major_brand', 'minor_version', 'compatible_brands', 'encoder', 'creation_time')
_LOCATION_TAG = re.compile('location|gps|latitude|longitude|altitude|xyz', re.IGNORECASE)  # the names vary by camera
_LEAST_SECONDS = Fraction(1, 1000)  # the spacing for packets whose timestamps would otherwise not increase


def kind_of(stream: Stream) -> Kind:
    """Return the category of a stream, which is one of ``KINDS``."""
    return 'covers' if is_picture(stream) else _KIND_BY_TYPE.get(stream.type, 'data')


def is_picture(stream: Stream) -> bool:
    """Return True if a stream is cover art, which consists of a single packet."""
    return bool(stream.disposition & Disposition.attached_pic)


def is_empty(stream: Stream) -> bool:
    """Return True if an audio stream is declared but has no data, as can happen in muted or truncated recordings."""
    return isinstance(stream, AudioStream) and stream.codec_context is not None and not stream.codec_context.sample_rate


def describe_stream(stream: Stream) -> str:
    """Format a stream's type, index and codec for log messages. The codec is unknown if FFmpeg cannot decode it."""
    known = stream.codec_context.name if stream.codec_context is not None else getattr(stream, 'name', None)
    name = known or ', '.join(['unknown codec', *filter(None, [stream.metadata.get('handler_name')])])
    kind = 'cover' if is_picture(stream) else stream.type
    return f'{kind} stream {stream.index} ({"".join(filter(str.isprintable, name))})'


def streams_beside(source: InputContainer, restored: Stream) -> Iterator[Stream]:
    """Yield the source streams that can be carried over to the output alongside the restored video.

    Timecode and chapter title tracks are excluded, because the muxer regenerates them from metadata.
    """
    num_chapters = len(source.chapters())
    has_timecode = 'timecode' in restored.metadata
    for stream in source.streams:
        if stream.index == restored.index:
            continue
        if stream.type == 'data' and 'mp4' in source.format.name:
            is_timecode = has_timecode and 'timecode' in stream.metadata
            is_chapter_titles = 0 < num_chapters == stream.frames and stream.name == 'bin_data'
            if is_timecode or is_chapter_titles:
                continue
        yield stream


class KeptStream:
    """Copies or re-encodes one source stream into the output file.

    Raises:
        ValueError: PyAV rejects the stream for this container.
        FFmpegError: The container does not support the stream.
    """

    def __init__(self, target: OutputContainer, source: InputContainer, stream: Stream, way: Way) -> None:
        self.has_packets = True
        self._last: int | None = None
        # MP4 requires increasing audio and video timestamps. In Matroska, packets can be shorter than its 1 ms tick.
        self._least_step = int(stream.type in ('audio', 'video') and target.format.name != 'matroska')
        self._shows_all_frames = stream.type == 'video' and target.format.name not in ('mp4', 'mov')  # no edit list
        self._encoded: EncodedSound | EncodedText | None = None
        if isinstance(stream, AttachmentStream):
            target.add_attachment(stream.name or 'attachment', stream.mimetype or '', stream.data)
            self.has_packets = False
        elif is_picture(stream) and target.format.name == 'matroska':  # Matroska stores cover art as an attachment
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
        """Return the output packets for a source packet. Raise ValueError if the container would reveal a cut part."""
        if self._shows_all_frames and packet.is_discard and (packet.pts or 0) < 0:  # later frames need it for decoding
            raise ValueError('the container cannot hide the frames before the start of an edit list')
        if self._encoded is not None:
            return self._encoded.encode(packet)
        if packet.dts is not None and self._last is not None and packet.dts < self._last + self._least_step:
            packet.dts = self._last + max(self._least_step, round(_LEAST_SECONDS / packet.time_base))
            packet.pts = packet.dts if packet.pts is None else max(packet.pts, packet.dts)
        self._last = packet.dts if packet.dts is not None else self._last
        packet.stream = self._copy
        return (packet,)

    def end(self) -> Iterable[Packet]:
        """Return the packets that remain in the encoder after the last source packet."""
        return () if self._encoded is None else self._encoded.end()


def _picture_file(source: InputContainer, stream: Stream) -> tuple[str, str, bytes]:
    """Return the file name, MIME type and content of a cover art stream."""
    codec = stream.codec_context.name
    kind = 'jpeg' if codec == 'mjpeg' else codec
    name = stream.metadata.get('filename') or f'cover.{"jpg" if kind == "jpeg" else kind}'
    with av.open(source.name) as again:  # a second handle, so that no packets of the first are consumed
        content = next(bytes(packet) for packet in again.demux([again.streams[stream.index]]) if packet.size)
    return name, stream.metadata.get('mimetype') or f'image/{kind}', content


def _shareable_tags(tags: Mapping[str, str], without: tuple[str, ...]) -> dict[str, str]:
    """Return the metadata tags except the recording's location and those whose lowercase name is in ``without``."""
    return {key: text for key, text in tags.items() if key.lower() not in without and not _LOCATION_TAG.search(key)}


def copy_stream_facts(source: Stream, copy: Stream) -> None:
    """Copy the disposition of a stream and its metadata tags, such as language and title."""
    copy.metadata.update(_shareable_tags(source.metadata, _CONTAINER_TAGS))
    copy.disposition = source.disposition


def copy_metadata(source: InputContainer, target: OutputContainer) -> None:
    """Copy the container-level metadata tags, except those that describe the location, the format and the encoder."""
    target.metadata.update(_shareable_tags(source.metadata, _CONTAINER_TAGS[:4]))
