"""The model that trains a generator in the discriminative space, and its options.

This file selects the losses of G and T. ``loss_network_model`` has the training step that updates both networks.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, fields, replace
from typing import Annotated, Any, ClassVar

from torch import Tensor

from dlvr_plugin.archs import JointPass, LossNetT
from dlvr_plugin.core.declarations import FieldsOf, NoOption
from dlvr_plugin.core.errors import InvalidTypeError, InvalidValueError
from dlvr_plugin.core.registries import MODEL_REGISTRY, register_in
from dlvr_plugin.losses import FeatureMatching, SequenceLoss, sequence_loss
from dlvr_plugin.losses.targets import describe_wrong_range
from dlvr_plugin.method.paper.bundled_t import at_full_scale, is_bundled
from dlvr_plugin.models.host_contract import GeneratorType
from dlvr_plugin.models.loss_network_model import LossNetworkModel
from dlvr_plugin.models.loss_network_options import LossNetworkOptions

_SHARED = [item.name for item in fields(LossNetworkOptions) if item.name != 'init_t_iters']
_MATCHING_KEYS = [item.name for item in fields(FeatureMatching) if item.name != 'num_layers']


@dataclass(frozen=True, kw_only=True)
class DiscriminativeSpaceOptions(LossNetworkOptions):
    """Options for training in the discriminative space, read from ``train.discriminative_opt`` and related keys.

    Attributes:
        matching: Weights, layers, delta, radius and relation distance of the generator's losses.
        edge_frames: Whether to also apply the content and relation losses to the first and last N frames of a clip,
            using the available neighbors (recurrent generators only; disabled in the paper).
        full_scale: Whether to multiply the features of T's fourth layer by 8/3, which undoes the scaling of the
            bundled T.

    Raises:
        InvalidValueError: If a value is out of range, or ``edge_frames`` is combined with ``radius: 0`` or
            ``bn_statistics: per_sequence``.
        InvalidTypeError: If a value has the wrong type.
    """

    section: ClassVar[str] = 'discriminative_opt'

    matching: Annotated[FeatureMatching, NoOption()] = field(default_factory=FeatureMatching)
    edge_frames: bool = False
    full_scale: bool = False

    def __post_init__(self) -> None:
        super().__post_init__()
        key = f'train.{self.section}.edge_frames'
        if self.edge_frames and self.radius == 0:
            raise InvalidValueError(f'{key} must be false with radius: 0, where the loss already covers every frame.')
        if self.edge_frames and self.bn_statistics == 'per_sequence':
            raise InvalidValueError(
                f'{key} must be false with bn_statistics: per_sequence, which requires a full temporal window '
                'around every frame. Use bn_statistics: joint.'
            )

    @property
    def radius(self) -> int:
        """The temporal radius N."""
        return self.matching.radius

    def check_generator(self, generator_type: GeneratorType) -> None:
        """Raise InvalidValueError if ``edge_frames`` is set and the generator is not recurrent."""
        if self.edge_frames and generator_type != 'recurrent':
            raise InvalidValueError(
                f'train.{self.section}.edge_frames must be false, because the generator type is {generator_type}. '
                'Only recurrent generators restore the first and last frames of a clip.'
            )

    @classmethod
    def read_section(cls, given: dict[str, Any], opt: Mapping[str, Any]) -> dict[str, Any]:
        """Parse ``discriminative_opt`` into constructor arguments, grouping the loss options under ``matching``."""
        own = [*_SHARED, 'edge_frames', 'full_scale']
        cls.refuse_unknown(given, [*_MATCHING_KEYS, *own])
        values = {name: given.pop(name) for name in own if name in given}
        given.pop('layers', None)  # for_network reads them, because they depend on T
        return {'matching': cls._checked(FeatureMatching(), given), **values}

    def for_network(self, net_t: Any, given: Mapping[str, Any]) -> 'DiscriminativeSpaceOptions':
        """Return the options with the layers that ``given`` selects, or else with all layers of T."""
        layers = given.get('layers', tuple(range(1, net_t.num_layers + 1)))
        return replace(self, matching=self._checked(self.matching, {'layers': layers, 'num_layers': net_t.num_layers}))

    @classmethod
    def _checked(cls, matching: FeatureMatching, changes: Mapping[str, Any]) -> FeatureMatching:
        try:
            return replace(matching, **changes)
        except (InvalidTypeError, InvalidValueError) as error:
            raise type(error)(f'train.{cls.section}.{error}') from None


@dataclass(frozen=True, kw_only=True)
class DiscriminativeSpaceTrainOptions:
    """The ``train`` options that ``DiscriminativeSpaceModel`` adds to ``LossNetworkTrainOptions``.

    Attributes:
        discriminative_opt: Options for the content and relation losses in the discriminative space.
    """

    discriminative_opt: (
        Annotated[Mapping[str, Any], FieldsOf(FeatureMatching), FieldsOf(DiscriminativeSpaceOptions)] | None
    ) = None


@register_in(MODEL_REGISTRY)
class DiscriminativeSpaceModel(LossNetworkModel):
    """Train the generator G by content and relation matching in the feature space of the loss network T.

    T is trained to distinguish real from fake sequences, but G's loss never uses T's logits. With ``edge_frames``, a
    recurrent G is trained on all frames of a clip, while T is still trained only on frames with a full window. See
    ``LossNetworkModel`` for the training procedure.

    Source: Sections 3.1 and 3.2 of the paper; equations 1 to 6.
    """

    TrainOptions = DiscriminativeSpaceTrainOptions
    Options = DiscriminativeSpaceOptions
    without_window = 'The relation loss is disabled'

    options: DiscriminativeSpaceOptions

    def default_settings(self) -> dict[str, Any]:
        """Return the settings that the options leave to their defaults, for a training state."""
        is_given = 'layers' in (self.opt['train'].get(self.options.section) or {})
        return {} if is_given else {'layers': list(self.options.matching.layers)}

    def keep_setting(self, name: str, value: Any) -> bool:
        """Replace one of ``default_settings`` with the value that a resumed run has started with, and return True."""
        self.options = replace(self.options, matching=replace(self.options.matching, **{name: value}))
        return True

    def _prepare_first_pass(self) -> None:
        """Reset the bundled T's classifier for single frames, on which it is worse than chance.

        Raises:
            InvalidValueError: If the bundled T gets a ground truth that is far outside [0, 1].
        """
        file, net_t = self.opt['path'].get('pretrain_network_t'), self.get_bare_model(self.net_t)
        if not (file and is_bundled(file) and type(net_t) is LossNetT) or (gt := self.sample_window.gt_window).is_meta:
            return
        if message := describe_wrong_range('The bundled T', gt):
            raise InvalidValueError(message)
        for parameter in () if self.radius else net_t.classifier[-1].parameters():
            parameter.detach().zero_()

    def losses_of_g(self, joint: JointPass) -> dict[str, Tensor]:
        """Return the generator's weighted losses by their names in the log. Override it for another feature loss.

        These are the content loss and, if there are neighboring frames, the relation loss.
        """
        matching = self.options.matching
        if self.radius != matching.radius:
            matching = replace(matching, radius=self.radius)
        gen, gt = (at_full_scale(x) if self.options.full_scale else x for x in (joint.gen_features, joint.gt_features))
        return matching.by_name(gen, gt, edge_frames=self.options.edge_frames)

    def frames_for_t(self, frames: Tensor) -> Tensor:
        """Select the restored frames that the feature losses apply to. With ``edge_frames``, all frames are used."""
        return frames if self.options.edge_frames else super().frames_for_t(frames)

    def loss_of_t(self, joint: JointPass) -> SequenceLoss:
        """Return T's cross-entropy loss on the real and fake sequences."""
        return sequence_loss(joint.real_logits, joint.fake_logits)
