"""The allowed values of arguments and options. This module is cheap to import, so help pages can use it."""

from typing import Literal

# How low-quality frames are made: in a way that is known, bicubic, blurred and decimated, or blurred by motion; or
# drawn for each clip from what real footage has.
DegradationType = Literal['BI', 'BD', 'motion_blur']
AnyDegradationType = Literal['BI', 'BD', 'motion_blur', 'realistic']
RealisticCodec = Literal['h264', 'h265', 'mpeg2', 'mpeg4', 'vp9']  # that compress such frames while training
RealisticPreset = Literal['real_esrgan', 'real_basicvsr', 'phone', 'dvd', 'web']  # two published, three of footage
ResizeMode = Literal['area', 'bilinear', 'bicubic']
SizeReference = Literal['frames', 'result']  # what factors of sizes count from: frames as they are, or the result

# What metrics measure.
Average = Literal['clip', 'frame']  # over clips, each the mean of its frames, or over all frames alike
ColorSpace = Literal['rgb', 'y']  # of PSNR and SSIM; the latter is the luma of BT.601
Crop = Literal['none', 'border', 'tecogan']  # which part of a frame counts; the last is what TecoGAN's script takes
DistsSize = Literal['frame', 'shorter-256']  # all pixels, or the shorter side brought down to 256
FlowNorm = Literal['euclidean', 'absolute']  # of the difference of two flow vectors
LpipsNet = Literal['alex', 'vgg', 'squeeze']
WarpingFlow = Literal['dis', 'raft']  # OpenCV's DIS, or RAFT of torchvision
WarpingFrames = Literal['gt', 'result']  # whose motion the warping error follows
WarpingMask = Literal['consistency', 'ruder']  # pixels where both flows agree, or of these those off motion boundaries
WeightedNetwork = Literal['lpips', 'dists', 'raft']  # whose published weights metrics need

Match = Literal['name', 'order']  # which frames belong together: those of one name, or of one place in their order
MissingPolicy = Literal['error', 'leave-out']  # where weights or a program of a metric cannot be had
NanPolicy = Literal['error', 'leave-out']  # where a value is not a number; its frame is left out of the means

Codec = Literal['raw', 'png']  # how an LMDB holds frames
GeneratorType = Literal['image', 'sliding_window', 'recurrent']  # of a frame, a window for its middle, a whole clip
ImageFormat = Literal['png', 'jpg', 'webp']  # of the pictures of a report
# Whose weights are converted.
Original = Literal['TecoGAN-PyTorch', 'TecoGAN-TensorFlow', 'STFAN', 'EDVR', 'RRN', 'ESRGAN', 'RRDBNet']

Kind = Literal['audio', 'subtitles', 'data', 'attachments', 'covers', 'videos']
KINDS: tuple[Kind, ...] = ('audio', 'subtitles', 'data', 'attachments', 'covers', 'videos')
