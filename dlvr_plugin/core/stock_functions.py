"""The functions of BasicSR that the plugin patches, replaces or relies on only if a fork has not changed them.

scripts/check_basicsr.py reports which of them differ in a checkout.
"""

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
