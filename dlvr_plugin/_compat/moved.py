"""Deprecated aliases for modules, functions and classes that have moved.

Importing this module installs an import hook that resolves old import paths and emits a deprecation warning. ``import
dlvr_plugin`` does this first. Add an entry here whenever something is moved or renamed, omitting the ``dlvr_plugin``
prefix.
"""

import importlib
import importlib.util
import sys
import warnings
from collections import defaultdict
from collections.abc import Callable, Sequence
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import ModuleType
from typing import Any

PACKAGES = {name: f'tools.{name}' for name in ('report', 'restoration', 'survey', 'sweep')}  # with all their modules

MODULES = {  # old module -> new module, or several space-separated modules if it was split
    '_compat.old_jobs': 'tools.restoration.old_jobs',
    'archs.conversion': 'tools.conversion.published_weights',
    'archs.framework_specs': 'archs.basicsr_specs',
    'archs.loss_net_arch': 'method.paper.loss_network',
    'archs.temporal_conv': 'method.paper.temporal_conv',
    'basicsr_integration.scripts.dataset_options': 'run_checks.script_datasets',
    'basicsr_integration.scripts.loss_options': 'run_checks.built_losses',
    'basicsr_scripts': 'basicsr_integration.patches.script_start',
    'basicsr_scripts.hook_files': 'basicsr_integration.hook_files',
    'basicsr_scripts.import_hook': 'basicsr_integration.import_hook',
    'basicsr_scripts.plugin_options': 'basicsr_integration.scripts.plugin_options',
    'basicsr_scripts.run_folders': 'basicsr_integration.scripts.run_folders',
    'basicsr_scripts.script_run': 'basicsr_integration.scripts.script_run',
    'basicsr_scripts.seeded_training': 'basicsr_integration.scripts.seeded_training',
    'checks': '_compat.checks weights.checkpoint weights.description weights.state_dicts',
    'cli.data_check': 'cli.data.check',
    'cli.data_prepare': 'cli.data.prepare',
    'cli.data_show': 'cli.data.show',
    'cli.log': 'cli.arguments',
    'cli.named_folders': 'cli.resolve',
    'cli.named_network': 'tools.engine.option_files',
    'cli.named_sweep': 'cli.sweep.arguments',
    'cli.options_check': 'cli.options.check',
    'cli.options_new': 'cli.options.new',
    'cli.options_schema': 'cli.options.schema',
    'cli.options_table': 'cli.options.table',
    'cli.restore_jobs': 'cli.restore_flags tools.restoration.batch',
    'cli.restore_paths': 'tools.restoration.output_paths',
    'cli.set_checks': 'cli.data.set_checks',
    'cli.shared_arguments': 'cli.arguments',
    'cli.survey_collect': 'cli.survey.collect',
    'cli.survey_make': 'cli.survey.make',
    'cli.survey_serve': 'cli.survey.serve',
    'cli.survey_table': 'cli.survey.table',
    'cli.sweep_curves': 'cli.sweep.curves',
    'cli.sweep_measure': 'cli.sweep.measure',
    'cli.sweep_report': 'cli.sweep.report',
    'cli.sweep_run': 'cli.sweep.run',
    'cli.sweep_table': 'cli.sweep.table',
    'clips.encoded_streams': 'tools.video_writing.streams',
    'clips.field_order': 'video.interlacing',
    'clips.frame_planes': 'video.color',
    'clips.frame_times': 'video.timestamps',
    'clips.joined_file': 'tools.video_writing.muxer',
    'clips.kept_streams': 'tools.video_writing.streams',
    'clips.raw_records': 'clips.lmdb_records',
    'clips.recent_frames': 'data.clip_test_dataset',
    'clips.stream_kinds': 'core.choices',
    'clips.tone_mapping': 'video.tonemap',
    'clips.video_colors': 'video.color',
    'clips.video_damage': 'video.decoder',
    'clips.video_decoding': 'video.decoder',
    'clips.video_files': 'video.reader',
    'clips.video_info': 'video.probe',
    'clips.video_joining': 'tools.video_writing.concat',
    'clips.video_packets': 'video.timestamps',
    'clips.video_stream': 'video.reader',
    'clips.video_writer': 'tools.video_writing.encoder',
    'core.checkpoint_archive': 'weights.checkpoint weights.description weights.state_dicts',
    'core.checkpoints': 'weights.checkpoint weights.description weights.state_dicts',
    'core.deformable_conv': 'ops.deform_conv',
    'core.devices': 'core.system',
    'core.failed_sections': 'options.error_context',
    'core.files': 'core.filesystem.files',
    'core.folder_lock': 'core.filesystem.folder_lock',
    'core.frame_windows': 'ops.frame_windows',
    'core.images': 'clips.images',
    'core.input_arguments': 'options.arguments',
    'core.lmdb_file': 'clips.lmdb_records',
    'core.lpips_network': 'weights.lpips_network',
    'core.lucas_kanade': 'ops.flow',
    'core.memory': 'core.platforms',
    'core.muon': 'ops.muon',
    'core.nested_tensors': 'ops.nested_tensors',
    'core.old_checks': '_compat.checks',
    'core.old_names': '_compat.moved',
    'core.outputs': 'core.filesystem.outputs',
    'core.published_weights': 'weights.pretrained weights.downloads',
    'core.regular_files': 'core.filesystem.regular_files',
    'core.removal': 'core.filesystem.removal',
    'core.replacing': 'basicsr_integration.patch',
    'core.resampling': 'ops.resize',
    'core.run_folder': 'core.filesystem.run_folder',
    'core.stamps': 'core.filesystem.stamps',
    'core.tagged_png': 'clips.png_metadata',
    'core.tensorflow_checkpoint': 'tools.conversion.tensorflow_reader',
    'core.training_states': 'weights.training_state',
    'core.warping': 'ops.flow',
    'data.alignment': 'data.preparation.integrity',
    'data.clip_names': 'data.preparation.items',
    'data.clip_store': 'clips.clip_store',
    'data.dataset_checks': 'run_checks.dataset_layout',
    'data.demo_clips': 'data.preparation.demo_clips',
    'data.frame_sources': 'data.preparation.frame_sources',
    'data.framework_datasets': 'basicsr_integration.patches.raw_records',
    'data.framework_sets': 'run_checks.dataset_layout',
    'data.image_set_checks': 'cli.data.image_set_checks',
    'data.item_loader': 'core.workers',
    'data.option_datasets': 'cli.data.datasets_of_files',
    'data.prepare': 'data.preparation.build',
    'data.processing': 'data.preparation.items',
    'data.restored_clips': 'clips.clip_reader',
    'data.sample_errors': 'run_checks.sample_errors',
    'data.store_check': 'data.preparation.integrity',
    'data.store_integrity': 'data.preparation.integrity',
    'data.store_items': 'data.preparation.items',
    'data.store_writer': 'clips.store_writer',
    'data.video_frames': 'video.reader',
    'data.video_source': 'data.preparation.video_source',
    'errors': 'core.errors',
    'evaluation.bicubic': 'tools.scoring.bicubic',
    'evaluation.bootstrap': 'tools.scoring.bootstrap evaluation.averages',
    'evaluation.clip_matching': 'tools.scoring.clip_matching',
    'evaluation.compared_clips': 'tools.scoring.compared_clips',
    'evaluation.evaluated_clips': 'tools.scoring.evaluated_clips',
    'evaluation.evaluation_check': 'tools.scoring.evaluation_check',
    'evaluation.evaluation_file': 'tools.scoring.evaluation_file evaluation.json_text',
    'evaluation.evaluation_run': 'tools.scoring.evaluation_run',
    'evaluation.frame_sizes': 'tools.scoring.frame_sizes',
    'evaluation.journal': 'tools.scoring.journal',
    'evaluation.parts': 'tools.scoring.parts',
    'evaluation.shifts': 'run_checks.shifts',
    'evaluation.start': 'run_checks',
    'evaluation.start.check': 'run_checks.stages',
    'evaluation.start.loop_fit': '_compat.start_check run_checks.loop_fit',
    'evaluation.start.network_fit': 'run_checks.network_fit _compat.start_check',
    'evaluation.start.pairs': 'run_checks.pairs',
    'evaluation.start.starting_point': 'run_checks.starting_point',
    'evaluation.start.step_errors': 'run_checks.step_errors',
    'evaluation.start.step_watch': 'run_checks.step_watch _compat.start_check',
    'evaluation.test_run': 'pipelines.test_run',
    'evaluation.validation_options': 'options.validation_options',
    'files': 'core.filesystem.files',
    'host': '_compat.host',
    'host.adaptation': 'basicsr_integration.patch',
    'host.checkpoints': 'weights.checkpoint weights.description weights.state_dicts weights.training_state '
    'basicsr_integration.patches.saving',
    'host.data_errors': 'basicsr_integration.patches.data_errors',
    'host.devices': 'basicsr_integration.patches.devices basicsr_integration.patches.launchers',
    'host.distributed': 'basicsr_integration.patches.devices basicsr_integration.patches.launchers',
    'host.imports': 'basicsr_integration.patches.moved_names',
    'host.lmdb_reader': 'clips.lmdb_records',
    'host.numerics': 'basicsr_integration.patches.numerics',
    'host.optimization': 'basicsr_integration.patches.numerics basicsr_integration.patches.speedups',
    'host.pipeline': 'core.command core.project_root',
    'host.raw_records': 'clips.lmdb_records',
    'host.repair': 'basicsr_integration.patch',
    'host.resume': 'weights.training_state',
    'host.resuming': 'basicsr_integration.patches.resuming',
    'host.saving': 'basicsr_integration.patches.saving',
    'host.torch_load': 'basicsr_integration.patches.torch_load',
    'host.unicode_paths': 'basicsr_integration.patches.unicode_paths',
    'host.validation': 'basicsr_integration.patches.devices',
    'host.weight_files': 'basicsr_integration.patches.weight_files',
    'inference.bundled_models': 'tools.engine.bundled_models',
    'inference.engine': 'tools.engine.engine',
    'inference.fading_windows': 'tools.engine.fading_windows',
    'inference.named_models': 'weights.model_zoo',
    'inference.onnx_export': 'tools.engine.onnx_export',
    'inference.onnx_network': 'tools.engine.onnx_network',
    'inference.onnx_session': 'tools.engine.onnx_session',
    'inference.openvino_backend': 'tools.engine.openvino_backend',
    'inference.option_files': 'tools.engine.option_files',
    'inference.repeats': 'tools.engine.repeats',
    'inference.tiling': 'tools.engine.tiling',
    'inference.winograd': 'tools.engine.winograd',
    'losses.bundled_t': 'method.recipes.bundled_t',
    'losses.feature_matching': 'method.paper.feature_matching',
    'losses.grid_penalty': 'method.recipes.grid_penalty',
    'losses.joint_step': 'method.paper.joint_step',
    'losses.learned_perceptual_loss': 'method.learned_perceptual_loss method._runtime.scalar_loss',
    'losses.matching_losses': 'losses.content_matching_loss losses.relation_matching_loss',
    'losses.random_shift': 'method.recipes.random_shift',
    'losses.self_training_t': 'method._runtime.self_training_t',
    'losses.sequence_loss': 'method.paper.sequence_loss',
    'method._runtime.inputs': 'method._tensors.inputs',
    'method._runtime.layout': 'method._tensors.layout',
    'method._runtime.masks': 'method._tensors.masks',
    'method._runtime.weighted_mean': 'method._tensors.weighted_mean',
    'method.bundled_t': 'method.recipes.bundled_t',
    'method.call_stack': 'method._runtime.call_stack',
    'method.feature_matching': 'method.paper.feature_matching',
    'method.grid_penalty': 'method.recipes.grid_penalty',
    'method.hidden_state': 'method._runtime.hidden_state',
    'method.huber': 'method.paper.huber',
    'method.input_monitor': 'method._runtime.input_monitor',
    'method.inputs': 'method._tensors.inputs',
    'method.joint_step': 'method.paper.joint_step',
    'method.local_filters': 'method.recipes.local_filters',
    'method.loss_network': 'method.paper.loss_network',
    'method.loss_weight': 'method._runtime.loss_weight',
    'method.random_shift': 'method.recipes.random_shift',
    'method.recomputation': 'method._runtime.recomputation',
    'method.scalar_loss': 'method._runtime.scalar_loss',
    'method.self_training_t': 'method._runtime.self_training_t',
    'method.sequence_loss': 'method.paper.sequence_loss',
    'method.temporal_conv': 'method.paper.temporal_conv',
    'method.texture_network': 'method.recipes.texture_network',
    'method.texture_terms': 'method.recipes.texture_terms',
    'method.weighted_mean': 'method._tensors.weighted_mean',
    'metrics.bootstrap': 'tools.scoring.bootstrap evaluation.averages',
    'metrics.catalogue': 'metrics.spec',
    'metrics.clip_matching': 'tools.scoring.clip_matching',
    'metrics.evaluation': 'tools.scoring.evaluation_run',
    'metrics.evaluation_file': 'tools.scoring.evaluation_file evaluation.json_text',
    'metrics.evaluation_work': 'tools.scoring.parts tools.scoring.journal',
    'metrics.frame_measures': 'evaluation.measuring evaluation.validation_results',
    'metrics.protocol': 'evaluation.protocol',
    'metrics.registry': 'metrics.psnr_ssim metrics.tof metrics.lpips_metric metrics.tlp metrics.vmaf '
    'evaluation.validation_metrics',
    'models.adversarial_options': 'models.adversarial_model',
    'models.discriminative_space_options': 'models.discriminative_space_model',
    'models.known_gradient': 'method.paper.joint_step',
    'models.validation': 'evaluation.validation',
    'models.validation_frames': 'evaluation.validation_frames',
    'models.validation_metrics': 'evaluation.validation_metrics',
    'options.check': 'run_checks.option_values',
    'options.checks': 'run_checks.option_values',
    'options.consistency': 'run_checks.option_values',
    'options.datasets_of_files': 'cli.data.datasets_of_files',
    'options.find_problems': 'run_checks.option_values',
    'options.json_schema': 'tools.scaffold.schema_export',
    'options.loss_checks': 'run_checks.loss_options',
    'options.parse': 'pipelines.parse',
    'options.signatures': 'options.declare',
    'options.write': 'tools.scaffold.schema_export',
    'registration': 'basicsr_integration.registration',
    'report.validation_pictures': 'evaluation.validation_pictures',
    'restoration.background': 'tools.restoration.threads',
    'restoration.earlier_models': 'tools.restoration.old_jobs',
    'restoration.engine': 'tools.engine.engine',
    'restoration.find_sources': 'tools.restoration.discovery',
    'restoration.fit_frames': 'inference.padding',
    'restoration.folder_contents': 'tools.restoration.discovery',
    'restoration.frame_by_frame': 'inference.strategies tools.engine.strategies',
    'restoration.frame_progress': 'tools.restoration.progress',
    'restoration.frame_sources': 'tools.restoration.sources',
    'restoration.kept_frames': 'tools.restoration.segment_loop',
    'restoration.kept_work': 'tools.restoration.journal',
    'restoration.load_model': 'inference.loading tools.engine.model_files',
    'restoration.measured_limits': 'tools.restoration.autotune',
    'restoration.model_choice': 'tools.engine.bundled_models _compat.model_descriptions',
    'restoration.onnx_check': 'tools.engine.onnx_export',
    'restoration.onnx_graph': 'tools.engine.onnx_export',
    'restoration.openvino_network': 'tools.engine.openvino_backend',
    'restoration.overlapping_chunks': 'inference.strategies tools.engine.strategies',
    'restoration.planning': 'tools.restoration.scan',
    'restoration.restore_job': 'tools.restoration.segment_loop',
    'restoration.restore_journal': 'tools.restoration.journal',
    'restoration.restore_video': 'tools.restoration.pipeline tools.restoration.job',
    'restoration.restored_frames': 'evaluation.validation_frames',
    'restoration.result_marks': 'tools.restoration.provenance',
    'restoration.results': 'tools.restoration.output',
    'restoration.scene_cuts': 'tools.restoration.scan',
    'restoration.scene_parts': 'inference.strategies tools.engine.strategies',
    'restoration.several_videos': 'tools.restoration.batch',
    'restoration.smaller_tiles': 'tools.restoration.segment_loop',
    'restoration.step_by_step': 'inference.strategies tools.engine.strategies',
    'restoration.tiles': 'tools.engine.tiling',
    'restoration.unnamed_networks': 'inference.loading tools.engine.model_files',
    'restoration.video_segments': 'tools.restoration.output',
    'restoration.window_cache': 'inference.feature_cache',
    'training.data_order': 'training.loaders',
    'training.divergence': 'training.updates',
    'training.dry_run': 'pipelines.dry_run',
    'training.finetune_files': 'tools.scaffold.finetune_files',
    'training.first_step': 'run_checks.trial_step',
    'training.fit_hours': 'tools.scaffold.time_budget',
    'training.loop': 'pipelines.training_loop',
    'training.new_data': 'tools.scaffold.dataset_sections',
    'training.new_files': 'tools.scaffold.option_files',
    'training.option_copies': 'training.resume',
    'training.options': 'options.run_options',
    'training.resumed_random_state': 'training.resume',
    'training.resumed_state': 'training.resume',
    'training.run_options': 'options.run_options',
    'training.scaffold': 'tools.scaffold',
    'training.scaffold.advice': 'tools.scaffold.advice',
    'training.scaffold.dataset_sections': 'tools.scaffold.dataset_sections',
    'training.scaffold.finetune_files': 'tools.scaffold.finetune_files',
    'training.scaffold.held_out': 'tools.scaffold.held_out',
    'training.scaffold.next_steps': 'tools.scaffold.next_steps',
    'training.scaffold.option_files': 'tools.scaffold.option_files',
    'training.scaffold.time_budget': 'tools.scaffold.time_budget',
    'training.schedules': 'training.resume',
    'training.setup': 'pipelines.training_setup',
    'training.starting_point': 'run_checks.starting_point',
    'training.step_errors': 'run_checks.step_errors',
    'training.step_features': 'basicsr_integration.patches.speedups',
    'training.stop_request': 'core.stop_request',
    'training.trial': 'pipelines.dry_run',
    'training.wandb_logger': 'training.progress',
    'video.concat': 'tools.video_writing.concat',
    'video.encoder': 'tools.video_writing.encoder',
    'video.encoder_settings': 'tools.video_writing.encoder_settings',
    'video.muxer': 'tools.video_writing.muxer',
    'video.streams': 'tools.video_writing.streams',
    'video.trial': 'tools.video_writing.trial',
    'weights.blend': 'tools.conversion.blend',
    'weights.exported': 'tools.conversion.exported',
    'weights.loaded_tensors': 'run_checks.loaded_tensors',
    'weights.tensorflow_reader': 'tools.conversion.tensorflow_reader',
}

NAMES = {  # old name -> new name, for objects that were renamed or moved out of a module that still exists
    'archs.conversion.describe_basicvsr': 'archs.detection.describe_basicvsr',
    'archs.load_loss_net': 'weights.checkpoint.load_weights',
    'archs.loss_net_arch.load_loss_net': 'weights.checkpoint.load_weights',
    'basicsr_integration.patches.devices.init_dist_pytorch': 'basicsr_integration.patches.launchers.init_dist_pytorch',
    'basicsr_integration.scripts.command_line.check_training_file': 'run_checks.script_arguments.check_training_file',
    'basicsr_integration.scripts.command_line.warn_of_wrong_arguments': (
        'run_checks.script_arguments.warn_of_wrong_arguments'
    ),
    'checks.check_layers': 'method.paper.feature_matching.check_layers',
    **{
        f'{module}.plugin_options.{name}': f'_compat.option_search.{name}'
        for module in ('basicsr_integration.scripts', 'basicsr_scripts')
        for name in ('find_loop_options', 'is_mentioned', 'reject_loop_options', 'source_of_model')
    },
    'cli.blend.blend': 'tools.conversion.blend.blend',
    'cli.export.is_exported_weights': 'tools.conversion.exported.is_exported_weights',
    'clips.clip_folders.check_one_kind': '_compat.clip_folders.check_one_kind',
    'clips.clip_folders.list_videos': '_compat.clip_folders.list_videos',
    'core.command.project_root': 'core.project_root.project_root',
    'core.random_state.shared_generator': 'core.shared_generator.shared_generator',
    'core.system.keep_freed_memory': 'core.platforms.keep_freed_memory',
    'core.system.peak_memory': 'core.platforms.peak_memory',
    'data.clip_dataset.GTFrames': 'data.clip_dataset_options.GTFrames',
    'data.degradations.bicubic_kernel': 'ops.resize.bicubic_kernel',
    'data.restored_clips.RestoredClips': 'clips.clip_reader.ClipReader',
    'data.store_writer.complete_folder': 'core.filesystem.files.atomic_folder',
    'evaluation.start.step_watch.is_stock': 'core.known_code.is_known_code',
    'evaluation.validation.has_framework_loop': 'evaluation.own_loops.has_stock_loop',
    'files.write_whole': 'core.filesystem.files.write_atomic',
    'host.Adaptation': 'basicsr_integration.patch.Patch',
    'host.adapt': 'host.apply',
    'host.adaptation.Adaptation': 'basicsr_integration.patch.Patch',
    'host.adaptation.Repair': 'basicsr_integration.patch.Patch',
    'host.checkpoints.remove_old_checkpoints': 'weights.training_state.remove_old_states',
    'host.repair.Repair': 'basicsr_integration.patch.Patch',
    'host.repair.mends': 'basicsr_integration.patch.patches',
    'host.repair_in_pipelines': 'basicsr_integration.patches.script_start.install',
    'inference.loading.LoadedModel': 'tools.engine.model_files.LoadedModel',
    'inference.loading.load_generator': 'tools.engine.model_files.load_generator',
    'inference.loading.load_model': 'tools.engine.model_files.load_model',
    'inference.strategies.SlidingWindow': 'tools.engine.strategies.SlidingWindow',
    'inference.strategies.StepByStep': 'tools.engine.strategies.StepByStep',
    'inference.strategies.difference_of_chunks': 'tools.engine.strategies.difference_of_chunks',
    'inference.strategies.window_frames': 'tools.engine.strategies.window_frames',
    'inference.strategies.windows': 'tools.engine.strategies.windows',
    'losses.huber_loss.huber': 'method.paper.huber.huber',
    'method.learned_perceptual_loss.MATCHING_SCALE': 'method.recipes.builtin.MATCHING_SCALE',
    'method.learned_perceptual_loss.RANDOM_T_CHANNELS': 'method.recipes.builtin.RANDOM_T_CHANNELS',
    'method.learned_perceptual_loss.ScalarLoss': 'method._runtime.scalar_loss.ScalarLoss',
    'metrics.catalogue.Metric': 'metrics.MetricSpec',
    'metrics.lpips_distance.LPIPS_NETS': 'weights.lpips_network.LPIPS_NETS',
    'inference.bundled_models.DESCRIPTIONS': '_compat.model_descriptions.DESCRIPTIONS',
    'metrics.optical_flow.Expansion': '_compat.optical_flow.Expansion',
    'metrics.optical_flow.FlowSolver': '_compat.optical_flow.FlowSolver',
    'metrics.optical_flow.FlowTracker': '_compat.optical_flow.FlowTracker',
    'metrics.optical_flow.expand_frame': '_compat.optical_flow.expand_frame',
    'metrics.optical_flow.flow_of_prepared': 'metrics.optical_flow.farneback_flow',
    'metrics.optical_flow.prepare_frame': '_compat.optical_flow.expand_frame',
    'metrics.spec.for_framework': 'metrics.spec.for_basicsr',
    'models.discriminative_space_options.Fake': 'method.paper.loss_network.Fake',
    'models.discriminative_space_options.check_norm': 'models.loss_network_options.check_norm',
    'models.discriminative_space_options.find_generator_type': 'models.host_models.find_generator_type',
    'models.discriminative_space_options.find_host_model': 'models.host_models.find_host_model',
    'options.problems.nearest': 'core.names.nearest',
    'options.registered.is_of_host': 'options.registered.is_of_basicsr',
    'restoration.discovery.Contents': 'clips.folder_contents.Contents',
    'restoration.workers.Model': 'tools.engine.model_files.LoadedModel',
    'training.divergence.DivergenceOptions': 'options.run_options.DivergenceOptions',
    'training.divergence.Policy': 'options.run_options.Policy',
    'training.loop.train_pipeline': 'train.train_pipeline',
    'training.resume.with_new_options': 'training.optimizer_states.with_new_options',
    'training.stop_request.ignore_stop_signals': 'core.workers.ignore_stop_signals',
    'weights.checkpoint.describe_network': 'weights.description.describe_network',
    'weights.checkpoint.key_to_restore_with': 'weights.state_dicts.key_to_restore_with',
    'weights.pretrained.cache_folder': 'weights.downloads.cache_folder',
    'weights.pretrained.download_file': 'weights.downloads.download_file',
    'weights.pretrained.fetch_verified': 'weights.downloads.fetch_verified',
    'weights.pretrained.verify_cached': 'weights.downloads.verify_cached',
    'weights.training_state.learned_losses_of': 'weights.held_losses.learned_losses_of',
}

_SILENT = {  # old paths that the user cannot replace
    'host',  # documented as stable, and used by the import hook of 0.4
    'losses.matching_losses',  # in the pickled losses of 0.10
    'method.learned_perceptual_loss.ScalarLoss',  # in the files that 0.4 saved
}
# Modules whose star import provided their moved names in the last release. For the others, it would be a new warning.
_WITH_STAR_IMPORT = {
    'basicsr_integration.scripts.command_line',
    'inference.loading',
    'inference.strategies',
    'weights.checkpoint',
}

_PACKAGE = f'{__name__.partition(".")[0]}.'
_BY_MODULE: dict[str, dict[str, str]] = defaultdict(dict)  # NAMES, grouped by the old module
for _old, _new in NAMES.items():
    _BY_MODULE[_old.rpartition('.')[0]][_old.rpartition('.')[2]] = _new


def _successors(old: str) -> str | None:
    """Return the space-separated modules that replace a module, or None if it has not moved."""
    package, dot, rest = old.partition('.')
    if old in MODULES or package not in PACKAGES:
        return MODULES.get(old)
    new = PACKAGES[package] + dot + rest
    return new if '.' not in rest and importlib.util.find_spec(_PACKAGE + new) else None


def _find_in(module: str) -> Callable[[str], Any]:
    """Return a module-level ``__getattr__`` that resolves the names that were moved out of a module."""

    def find(name: str) -> Any:
        if name == '__all__' and module in _WITH_STAR_IMPORT:
            return [each for each in (*vars(sys.modules[_PACKAGE + module]), *_BY_MODULE[module]) if each[0] != '_']
        new = _BY_MODULE[module].get(name)
        if new is None:
            raise AttributeError(f'module {_PACKAGE + module!r} has no attribute {name!r}', name=name)
        _warn(f'{module}.{name}', new)
        place, _, new_name = new.rpartition('.')
        return getattr(importlib.import_module(_PACKAGE + place), new_name)

    return find


def _warn(old: str, new: str) -> None:
    if old in _SILENT:
        return
    places = ' and '.join(_PACKAGE + each for each in new.split())
    # Not DeprecationWarning, which Python hides unless __main__ triggers it.
    warnings.warn(f'{_PACKAGE}{old} has moved. Use {places} instead.', FutureWarning, stacklevel=3)


class _LoaderWithMovedNames(SourceFileLoader):
    """A module loader that adds a ``__getattr__`` to resolve names that have moved to other modules."""

    def exec_module(self, module: ModuleType) -> None:
        module.__getattr__ = _find_in(module.__name__.removeprefix(_PACKAGE))  # type: ignore[method-assign]
        super().exec_module(module)


class _PackageThatKeepsFunctions(ModuleType):
    """A package type that keeps a deprecated submodule from shadowing a function of the same name.

    For example, importing the old ``sequence_loss`` module must not replace the ``sequence_loss`` function.
    """

    def __setattr__(self, name: str, value: Any) -> None:
        if not (isinstance(value, ModuleType) and callable(vars(self).get(name))):
            super().__setattr__(name, value)


class _MovedModule(Loader):
    """A loader that creates a deprecated module by re-exporting the contents of its replacement modules."""

    def __init__(self, successors: str) -> None:
        self._successors = successors

    def exec_module(self, module: ModuleType) -> None:
        old = module.__name__.removeprefix(_PACKAGE)
        _warn(old, self._successors)
        for new in reversed(self._successors.split()):
            successor = vars(importlib.import_module(_PACKAGE + new))
            # The old path of a submodule has its own entry, which may provide more names than the new submodule.
            names = (name for name in successor if not name.startswith('__') and f'{old}.{name}' not in MODULES)
            vars(module).update({name: successor[name] for name in names})
        module.__getattr__ = _find_in(old)  # type: ignore[method-assign]
        parent, _, name = module.__name__.rpartition('.')
        if callable(vars(sys.modules[parent]).get(name)):
            sys.modules[parent].__class__ = _PackageThatKeepsFunctions


class _Finder(MetaPathFinder):
    """An import hook that redirects deprecated module paths and resolves names that have moved between modules."""

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        name = fullname.removeprefix(_PACKAGE)
        if name == fullname:
            return None
        if successors := _successors(name):
            return ModuleSpec(fullname, _MovedModule(successors), is_package=True)  # some were packages
        spec = PathFinder.find_spec(fullname, path, target) if name in _BY_MODULE else None
        if spec is not None and isinstance(spec.loader, SourceFileLoader):
            spec.loader = _LoaderWithMovedNames(fullname, spec.loader.path)
        return spec


sys.meta_path.insert(0, _Finder())
