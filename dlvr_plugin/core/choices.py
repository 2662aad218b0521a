"""Valid choices for arguments and options. This module imports quickly, so it can be used to build ``--help``."""

from typing import Literal

# How low-quality frames are generated: bicubic downscaling (BI), blur and subsampling (BD), motion blur, or
# realistic degradations that are sampled per clip.
DegradationType = Literal['BI', 'BD', 'BD_centered', 'motion_blur']
AnyDegradationType = Literal['BI', 'BD', 'BD_centered', 'motion_blur', 'realistic']
RealisticCodec = Literal['h264', 'h265', 'mpeg2', 'mpeg4', 'vp9']  # for video compression during training
RealisticPreset = Literal['real_esrgan', 'real_basicvsr', 'phone', 'dvd', 'web', 'camera_shake']
ResizeMode = Literal['area', 'bilinear', 'bicubic']
SizeReference = Literal['frames', 'result']  # resize factors are relative to the current size or to the output size

# Metric settings.
Average = Literal['clip', 'frame']  # the mean of the per-clip means, or the mean over all frames
ColorSpace = Literal['rgb', 'y']  # for PSNR and SSIM; y is BT.601 luma
Crop = Literal['none', 'border', 'tecogan']  # the evaluated region; tecogan follows TecoGAN's evaluation script
DistsSize = Literal['frame', 'shorter-256']  # full resolution, or the shorter side downscaled to 256 pixels
FlowNorm = Literal['euclidean', 'absolute', 'squared']  # the norm of the difference between two flow vectors
LpipsNet = Literal['alex', 'vgg', 'squeeze']
WarpingFlow = Literal['dis', 'raft']  # OpenCV's DIS or torchvision's RAFT
WarpingFrames = Literal['gt', 'result']  # the frames from which the warping error estimates the flow
WarpingMask = Literal['consistency', 'ruder']  # forward-backward consistency; ruder also excludes motion boundaries
WeightedNetwork = Literal['lpips', 'dists', 'raft']  # metric networks that need pretrained weights

Match = Literal['name', 'order']  # pair frames by file name or by position
TrainingMethod = Literal['learned-loss', 'paper']  # LearnedPerceptualLoss or DiscriminativeSpaceModel
MissingPolicy = Literal['error', 'leave-out']  # what to do if a metric's weights or program are unavailable
NanPolicy = Literal['error', 'leave-out']  # what to do with NaN values; leave-out excludes the frame from the means

Codec = Literal['raw', 'png']  # the frame encoding in an LMDB dataset
GeneratorType = Literal['image', 'sliding_window', 'recurrent']  # the input is a frame, a window or a whole clip
ImageFormat = Literal['png', 'jpg', 'webp']  # for the images in a report
# The projects whose checkpoints can be converted.
Original = Literal[
    'TecoGAN-PyTorch', 'TecoGAN-TensorFlow', 'STFAN', 'EDVR', 'RRN', 'ESRGAN', 'RRDBNet', 'MMagic', 'to-MMagic'
]

Kind = Literal['audio', 'subtitles', 'data', 'attachments', 'covers', 'videos']
KINDS: tuple[Kind, ...] = ('audio', 'subtitles', 'data', 'attachments', 'covers', 'videos')

FieldMode = Literal['double', 'telecine']
"""Field processing that changes the frame rate: one frame per field, or inverse telecine."""

COLOR_INIT_SCALE = 0.2
"""The default of that argument of ``LossNetT``."""
DEFAULT_STEADY_STRENGTH = 0.8
"""The default strength of flicker removal."""

VIDEO_SUFFIXES = (
    '.mp4', '.mkv', '.mov', '.avi', '.webm', '.m4v', '.mpg', '.mpeg', '.ts', '.wmv', '.flv', '.y4m',
    '.mts', '.m2ts', '.m2t', '.tod', '.mod', '.vob', '.vro', '.m1v', '.m2v', '.mpv',  # camcorders, discs, TV recordings
    '.3gp', '.3g2', '.qt', '.f4v', '.divx', '.asf', '.ogv', '.rm', '.rmvb', '.wtv', '.dv', '.mxf', '.gif', '.apng',
    '.nut', '.ivf', '.obu', '.h264', '.264', '.hevc', '.h265', '.265',
)  # fmt: skip
"""The lowercase file extensions of all formats that ``video.probe.open_video`` supports."""
