"""Passes test videos through the package's decoder and encoder."""

import av

from dlvr_plugin.cli.main import main
from dlvr_plugin.data.video.probe import probe_video
from dlvr_plugin.data.video.reader import read_frames
from dlvr_plugin.tools.video_writing.concat import check_container, join_segments
from dlvr_plugin.tools.video_writing.encoder import VideoWriter, choose_encoding


def restore(source, out, *, in_segment=5, scale=1, changes=None, **choice):
    """Re-encode a video through segments, optionally upscaled, and return the source frames.

    If ``changes`` is given, ``check_container`` must report exactly these stream changes before encoding starts.
    """
    info = probe_video(source)
    size = info.size[0] * scale, info.size[1] * scale
    encoding = choose_encoding(info, size=size, **choice)
    before = set(out.parent.iterdir())
    assert changes in (None, check_container(info, out, encoding).changes)
    assert set(out.parent.iterdir()) == before
    frames, segments = list(read_frames(source)), []
    for start in range(0, len(frames), in_segment):
        segments.append(out.with_name(f'{out.name}_{start}.nut'))
        writer = VideoWriter(segments[-1], info, size=size, encoding=encoding)
        for frame in frames[start : start + in_segment]:
            image = frame.rgb.repeat(scale, 0).repeat(scale, 1)
            writer.write(image, frame.pts, frame.duration, is_last=frame is frames[-1])
        writer.close()
    join_segments(segments, info, out, last_duration=frames[-1].duration)
    return frames


def packets(path, kind):
    """Return the packet contents and timestamps of each stream of the given type."""
    with av.open(str(path)) as container:
        streams = [stream for stream in container.streams if stream.type == kind]
        found = {stream.index: [] for stream in streams}
        for packet in container.demux(streams):
            if packet.pts is not None:
                found[packet.stream.index].append((bytes(packet), packet.pts * packet.time_base))
        return list(found.values())


def hdr(transfer):
    tags = f'setparams=color_trc={transfer}:color_primaries=bt2020:colorspace=bt2020nc'
    return '-c:v', 'ffv1', '-pix_fmt', 'yuv420p10le', '-vf', tags


def prepare(video, *flags):
    target = video.with_name('prepared')
    return main(['data', 'prepare', str(video), str(target), '--jobs', '1', '--scene-threshold', '0', *flags])
