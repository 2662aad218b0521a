"""The hashes of BasicSR's code, by which the plugin and scripts/check_basicsr.py recognize a fork's changes.

scripts/check_basicsr.py reports which of them differ in a checkout.
"""

_RELEASE = """
01b7aebcd600c859 0249236025703dc2 0250c5cc38ed7a49 02cc9cd4553b354c 03c77dd4f4e35e8e 043b3692ebb83833 050c8c89c26d9583
05aa616492cfd303 05d59f1d5bb1783b 07052f013b066b21 08fb4c4f82308b9b 0a2a3c1154ee6d1d 0a9d20d369b79eb0 0bb6f4c812b9fc91
0bd166cb234177f2 0cc06f8a3fb391d5 0d8c284f57aa7979 0ddaa01f8cd2443e 0f08a300654e1218 11887339627f86d8 11898cf1b4812f1e
12c9cd939fa9aaa2 12ec42d0921e255d 148c4f53b40b8449 1547c554ab01898b 159cc0adb45c4b5d 15bae08471414df4 15ce470defa24a3f
160da26243a141a6 1762e53e7cf24264 17b3a28f856490f7 1846e133f4d70d44 187dace268a015fc 19b7be3d7b8c7e42 1b191f24a07bb5e4
1c6d54782d0831b6 1e87adc9f952f631 2005af46661611e2 2200d6592da3bb85 2274961bd21001df 231e22bfc2c1f1ae 24f8f9ff27270d77
25818f74dcd89d2e 2624a3ac8536ebbb 2862f6d93aa255a6 28a7786227522136 2981998e818ffddc 2a65d320505d86bd 2a698fb57efddff5
2af8c9e865716650 2b1299f6ff18070a 2ca9ebe0bf78ddd3 2e423cdc5499196c 2ec2314b6782ed5d 2ecafd552343307a 2f54c1f0797c0934
2fddc05141786d57 3038d2bb01c5adee 30652f27460d1ad0 3073c29cec273cf2 30fbc39e96612d8a 3489c23457f5dc79 35fdeab7addb42ba
363ce51ab5fff7a6 36f25195a72d9382 37266fdc9e726f6b 3746b1dd9ed0f5ad 38012221bf777c6c 3912f25eecab3170 3b4bc712ec697d48
3c837f44b75bd6f7 3dff0d03ca2f816e 3eb657cc5954e5b4 3f67c25a54009325 3f79589337265776 401a35309661b188 402aa3bde71efe56
405b1a731c268095 40b4080258c7178b 412c779209c273ec 4476beba1cd01dc6 463345fc205ef38e 466df69b8d093df5 46f9f881b8bc99d1
4707b63df8fd0710 47ad2421d1796d3a 48b8a5f835d133d6 48febf69ff25d13f 49978dd095613a5c 4a25f0a813bde580 4ab87b760a35ac27
4bcd858388be7231 4cc3b49340de0ef9 4e6386b5eacc54a1 4f28d64d9ef95013 4f7c1dd693184064 5014a03f9509aaa7 50372306e9f02b35
5105aa6965414b1d 51735b6fd8975926 51c14117d15abf2f 522d169c41aa28a3 53a4636215af8dbd 5573beb1e1ce28c3 55e29b40a41b7626
56b93df2a6803b20 5750e32bf93ba8aa 5810927c76a49bd9 59454f003c6102ce 5b1308c2fc7cb210 5b239015c4f676e0 5ddfb89c28310eca
5e033e95b96bea69 5e20c086b419da6c 5f04288b905f5839 616b6e42e67ab024 620860510da09c89 62715950e27db48a 630946decf7f0a4a
639bbd234f5308a6 648d9fdebd5df5e4 6580b69b75f9b831 65d8aa9f74f02505 65dd99f5ee1aa545 669d36d8ded866d2 66a59824e06bcd07
67aada53d0fc1c17 683d723d5fc1b112 69389503b94b1c5e 696ae8f3cff65cc4 6a7ba3f1f1756374 6cb47c80164b10ac 6cf35908db11a2fd
6da42c86c7b081de 6e5ef507f8025e22 6fdd92581b70ac5b 704d83e622602139 7082cb9bd58ad7e6 711c8d96e53acbf4 71ab3cf90efd40c2
71dd6a6200cfaa35 7281b2fcf5c15734 72e91a2ca53cb438 73c37c4f4d01ba20 73c6b036dffb2b27 754d43eefb8f4b86 75fbded1e575353c
7744ecd6cc366086 7864296a38fd7ca9 78a2d57090f68c05 78fb4b49f623ea41 796e17cf7205e716 7993a4bad9710e59 7b5d40941f334912
7c40ee907c073f6c 7caedaecfe046877 7cfef58c91789892 7e246a1db2f33ebf 7f10a9640d5a8736 7f5d736963f21d1e 7fe6d5b838d067c0
7ff951c14d8b74dd 8002a46baf722543 80e7b751da194d9e 82b9b9b1ea51beaa 8300a8a807369179 8303da552e83e8dc 835be4521deaa835
83c5993bc3a1e137 861d1914df1d6c3a 86927eca9f563c74 8874ee5aef79b3a5 892896b81d824255 89c413cd19782b9c 89db0f6eb5c9d908
8ac148394419566e 8b816d54d4b42d03 8c048579fadfad0f 8c4bfb94c10ce0ba 8e9a22f18c5d306a 8ef41c7bbe0716b0 8f1930e22de7929d
8f1b57b8fb247f66 905cff69e98b4b72 94a08c3ea01454cd 953a5a46f7a1736b 9584bd9c19299023 95f802e81da86e0c 9619ad82d22faaff
9619bf51df3cba28 965c790dcbbae254 96c20ece964b9f81 970d0907829a49b2 97ebe8aa319700dd 98bafb34ab88e289 98fbc64254c433b4
9b27448865154a2a 9cf5e067256a2a0d 9ea4db4a7a8e11f2 9eee652a1592ad62 9f330916954fd23f 9f6c1c2070ff9ffd 9f6f9880c75f69b8
9fda49973adaf790 9ff8925ad305b1e8 a059fd287feeff0b a0e3d1ce24028e26 a12918e9bf9724cc a19f53e5629c5e21 a1c72fb39b63f0b6
a307a2b6fdef8ae6 a3a8f862148af386 a3edbbe64ce435aa a42a705adf2e70f7 a531c5dad12221c3 a567d7c61e493fd3 a74f3d0991b11414
a8f088fd65a3df0b a98e91dbc12b6d10 a9acf88a28b76db6 a9df685daa64d252 acafc71b88e4788d ad372818096a1b10 adaafd7dddb24aa7
adf685b492f7cb25 ae9140ecdb2599c0 af7b90b6eeeb253c afec1d6c3e8af4ad b042431715f3c0d1 b0de9bed813272d8 b13e4ab26239e7f3
b15c1a6f61a443e8 b2f2e50798cc3541 b32031591338ec30 b323dfb62c42f89a b3c2536a5cb0dc51 b3d62f2973744386 b53f6a2f20eb9793
b58e7d4b3f25ff1c b82166f441819993 b8b466ff0eb0b00e b8f6167e04dd4e3c bad11a34c0f15c39 bbc7b25b66a2f123 bcfa6929591ca23a
bd7fc0820a8f203c bd815af3d908c54a bd821f082e991aaa bdffd42c8ec13418 beee0244c2cd1711 c11eec550c60af0a c11f4c1b4d486626
c144ca23c68d00b8 c164ab65dff8838d c3c5ac3ec9c5a194 c49e0bdec2f354e2 c5c572af99a86524 c69536155bd232f8 c6c9e58b927912aa
c7a7245596078afc c82651821067c057 c8907de04b91c1ff c9245ff4abd17db9 c997ad63e445ab41 ca0bf6b629babbc7 ca3f98b706b611f7
cadec6a7881efa20 cb5251fc9291909d cba095fd9d92fa5a cca19f35827833fe cd2a7267e683b6aa cdb25c1c00294bd1 cdd618aff8355276
d072907eba99bb93 d0daaf38fad04f23 d32614369474023f d32683b03461f94f d3671abd7946e162 d48c54ea73f72afb d6c8b8b85ce8638f
d7e791874ab424fe d86370bb3078d08d d9164d8682cf046a d98f472a0f272805 db8c99d1b0abd58a dc5fba015a93e170 dca1f34d6c3b80dd
dcfd54c7dd8ee87d de534212229bc146 dffae48fb37f545f e34ff49a10d75267 e4c0edec47afe441 e4ececa89c3d384b e5c5337eb0885593
e73196282322a494 e784c069a4ea1aa9 e79dcd40585b4ca1 e7a525e63a2a048e e7fd1d252e02e9da e85bffd99a33df03 eab71ba072d5a3d3
eac3b4bf34148c82 eb0a475d04dcbc7e ec0bc1a1d0cc2244 ed015927aa2f3e34 eddecd789f0ab180 f1b850e9a32fd8ac f286ca5f9ebf31b1
f2fdd9220578b802 f3220f72ca743869 f324f081a9785a19 f3a8fd92af672a27 f3bd9f2b8ef56134 f3c2510b25431ff7 f40e2c1207a84580
f4d73768528fe555 f5801f0972f5ce18 f7077a8189a09885 f72e13242d2efe2b f75dc1423683771b f76ebe12e5663649 f7ae0af7f2e520a9
f8c613f6b7278a72 f99acf70aeca6369 f99d6375362d0e67 fad126e59f268a7e fbcc3e3ef33d47be fc11956e7c9bbf56 fc1533a26168877d
fc5cf0216da90032 ff55a2b78c01067c
"""
_ONLY_IN_MASTER = """
000e6859734ebbd1 040e1d93ab065aa1 0b7459c321fd0a96 17ff29cf49825f10 3a151f5186aeb5fb 54d018b4b19d4517 64ec0d7f95c5766e
7acbc3e1734085b6 83ce6bba56aea791 a00e6afc46e71051 a0b49b2da714e852 a38f3181002aa5f8
"""
STOCK_DEFINITIONS = frozenset((_RELEASE + _ONLY_IN_MASTER).split())
"""The hashes in BasicSR 1.4.2 and in master (8d56e3a)."""
STOCK_FUNCTIONS: dict[str, tuple[str, ...]] = {
    'DCNv2Pack.forward': ('archs.arch_util', '26047868ec3664ba'),
    'flow_warp': ('archs.arch_util', '98bafb34ab88e289'),
    'EDVRFeatureExtractor.__init__': ('archs.basicvsr_arch', 'f37692bdac7901a5'),
    'BasicVSRPlusPlus.__init__': ('archs.basicvsrpp_arch', 'e7c87eac133358ea'),
    'SecondOrderDeformableAlignment.forward': ('archs.basicvsrpp_arch', '906a3b6ae4b8d206'),
    'DFDNet.__init__': ('archs.dfdnet_arch', 'ac07ad72f92a9ad4'),
    'EDVR.forward': ('archs.edvr_arch', '756efd15850ba24e'),
    'SpyNet.__init__': ('archs.spynet_arch', '66174f5d2adb4202'),
    'SPyNetTOF.__init__': ('archs.tof_arch', '6d175c04c11d9588'),
    'VGGFeatureExtractor.__init__': ('archs.vgg_arch', 'f4aad6d51fc1113d'),
    'EnlargedSampler.__iter__': ('data.data_sampler', '5fbe7528598cc4d4'),
    'read_img_seq': ('data.data_util', 'beee0244c2cd1711'),
    'FFHQDataset.__getitem__': ('data.ffhq_dataset', '9baf3b9faafd980b'),
    'PrefetchGenerator.__next__': ('data.prefetch_dataloader', '2534ca0bff917bdf'),
    'PrefetchGenerator.run': ('data.prefetch_dataloader', 'a9eaf6aecfe36569'),
    'RealESRGANDataset.__getitem__': ('data.realesrgan_dataset', '31d1e1a620dddbde'),
    'paired_random_crop': ('data.transforms', 'acafc71b88e4788d'),
    'VideoRecurrentTestDataset.__getitem__': ('data.video_test_dataset', '3346a4f1ae7e2375'),
    'BaseModel.get_current_log': ('models.base_model', '2cb4ed8b8a0eb4d9'),
    'BaseModel.get_optimizer': ('models.base_model', '303bb6afa1d2f344', '5ed556d407824b52'),
    'BaseModel.load_network': ('models.base_model', 'eea528add512259a'),
    'BaseModel.model_ema': ('models.base_model', '7b5ae0de0ef20c71'),
    'BaseModel.model_to_device': ('models.base_model', '6afad4f624bd276f'),
    'BaseModel.reduce_loss_dict': ('models.base_model', 'df6f00573416ba82'),
    'BaseModel.resume_training': ('models.base_model', 'fabd7c110d28e89a'),
    'BaseModel.save_network': ('models.base_model', '8fa233751a8a5e10'),
    'BaseModel.save_training_state': ('models.base_model', '41bdf662eb9ddbfc'),
    'BaseModel.validation': ('models.base_model', 'c9263109ffa59c49'),
    'EDVRModel.optimize_parameters': ('models.edvr_model', '3a85ad096da81efe'),
    'RealESRGANModel.__init__': ('models.realesrgan_model', '18f57fd1f227378c'),
    'RealESRGANModel._dequeue_and_enqueue': ('models.realesrgan_model', 'ee6af355f65e46e0'),
    'RealESRGANModel.nondist_validation': ('models.realesrgan_model', '2a0a9978c080a3bd'),
    'RealESRNetModel.__init__': ('models.realesrnet_model', 'd156b605f16a5c8a'),
    'RealESRNetModel._dequeue_and_enqueue': ('models.realesrnet_model', 'ee6af355f65e46e0'),
    'RealESRNetModel.nondist_validation': ('models.realesrnet_model', '54a5d44434dfe6dc'),
    'SRModel.dist_validation': ('models.sr_model', 'f1f63143a1252e3a'),
    'SRModel.feed_data': ('models.sr_model', '92abff731d2089cb'),
    'SRModel.nondist_validation': ('models.sr_model', '5b2fbdd363cb3f30'),
    'VideoBaseModel.dist_validation': ('models.video_base_model', '68691f416c29e380'),
    'VideoBaseModel.nondist_validation': ('models.video_base_model', 'a4360e5bb44dc7c0'),
    'VideoRecurrentGANModel.optimize_parameters': ('models.video_recurrent_gan_model', '9e1a8b313c85611b'),
    'VideoRecurrentModel.dist_validation': ('models.video_recurrent_model', '7cb18dd2ce2aee72'),
    'VideoRecurrentModel.optimize_parameters': ('models.video_recurrent_model', 'face0e8ed4cfde89'),
    'test_pipeline': ('test', '3746b1dd9ed0f5ad'),
    'load_resume_state': ('train', 'a0e3d1ce24028e26'),
    'train_pipeline': ('train', '01b7aebcd600c859'),
    '_init_dist_pytorch': ('utils.dist_util', '62715950e27db48a'),
    '_init_dist_slurm': ('utils.dist_util', '2200d6592da3bb85'),
    'FileClient.get': ('utils.file_client', '9592928a6d385810'),
    'LmdbBackend.__init__': ('utils.file_client', '28ec70509c33c259'),
    'LmdbBackend.get': ('utils.file_client', 'cb730943e663116c'),
    'filter2D': ('utils.img_process_util', '4707b63df8fd0710'),
    'imfrombytes': ('utils.img_util', '620860510da09c89'),
    'init_wandb_logger': ('utils.logger', 'd072907eba99bb93'),
    'copy_opt_file': ('utils.options', '2a698fb57efddff5'),
}
"""By name: the module, the ``hash_syntax`` in BasicSR 1.4.2, and the hash in master (8d56e3a) if that differs."""


def stock_hash(name: str) -> str:
    """Return the hash of a function or of ``Class.method`` in BasicSR 1.4.2."""
    return STOCK_FUNCTIONS[name][1]
