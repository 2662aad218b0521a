"""The model that trains a generator in the discriminative space, and its options."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields, replace
from typing import Annotated, Any, ClassVar

from torch import Tensor

from dlvr_plugin.archs import JointPass
from dlvr_plugin.core.declarations import FieldsOf, NoOption
from dlvr_plugin.core.errors import InvalidTypeError, InvalidValueError
from dlvr_plugin.core.registries import MODEL_REGISTRY, register_in
from dlvr_plugin.losses import FeatureMatching, SequenceLoss, sequence_loss
from dlvr_plugin.models.host_models import GeneratorType
from dlvr_plugin.models.loss_network_model import LossNetworkModel
from dlvr_plugin.models.loss_network_options import LossNetworkOptions

_SHARED = [item.name for item in fields(LossNetworkOptions) if item.name != 'init_t_iters']
_OF_MATCHING = [item.name for item in fields(FeatureMatching) if item.name != 'num_layers']


@dataclass(frozen=True, kw_only=True)
class DiscriminativeSpaceOptions(LossNetworkOptions):
    """What ``train.discriminative_opt`` and its neighbours say.

    Attributes:
        matching: Weights, layers, delta, radius and relation distance of the generator's losses.
        edge_frames: Whether a recurrent G learns in T's space from the first and last N frames of a sample, too, by
            content and by relation to the neighbours that the sample has; false as in the paper.

    Raises:
        InvalidValueError: A value out of range, or ``edge_frames`` where there are no such frames or no statistics for
            them. InvalidTypeError: of the wrong type.
    """

    section: ClassVar[str] = 'discriminative_opt'

    matching: Annotated[FeatureMatching, NoOption()] = field(default_factory=FeatureMatching)
    edge_frames: bool = False

    def __post_init__(self) -> None:
        super().__post_init__()
        key = f'train.{self.section}.edge_frames'
        if self.edge_frames and self.radius == 0:
            raise InvalidValueError(f'{key} must be false with radius: 0, with which all frames have a full window.')
        if self.edge_frames and self.bn_statistics == 'per_sequence':
            raise InvalidValueError(
                f'{key} must be false with bn_statistics: per_sequence, which normalises sequences of full windows; '
                'the first and last frames of a sample are the middle of none. Use bn_statistics: joint.'
            )

    @property
    def radius(self) -> int:
        """Temporal radius N."""
        return self.matching.radius

    def check_generator(self, generator_type: GeneratorType) -> None:
        """Demand a recurrent generator for ``edge_frames``."""
        if self.edge_frames and generator_type != 'recurrent':
            raise InvalidValueError(
                f'train.{self.section}.edge_frames must be false, because G is {generator_type} and restores no first '
                'and last frames of a sample; only recurrent generators do.'
            )

    @classmethod
    def read_section(cls, given: dict[str, Any], opt: Mapping[str, Any]) -> dict[str, Any]:
        """Return the values of fields that ``discriminative_opt`` gives; those of ``matching`` stand beside them."""
        own = [*_SHARED, 'edge_frames']
        cls.refuse_unknown(given, [*_OF_MATCHING, *own])
        values = {name: given.pop(name) for name in own if name in given}
        num_feat = opt['network_t'].get('num_feat', (64, 128, 256, 512))
        num_layers = (
            len(num_feat) if isinstance(num_feat, Sequence) else 1
        )  # of another class, refused when it is built
        given.setdefault('layers', tuple(range(1, num_layers + 1)))
        try:
            return {'matching': FeatureMatching(**given, num_layers=num_layers), **values}
        except (InvalidTypeError, InvalidValueError) as error:
            raise type(error)(f'train.{cls.section}.{error}') from None


@dataclass(frozen=True, kw_only=True)
class DiscriminativeSpaceTrainOptions:
    """Keys of ``train`` that ``DiscriminativeSpaceModel`` reads beside those of every model with T.

    Attributes:
        discriminative_opt: losses in the discriminative space
    """

    discriminative_opt: (
        Annotated[Mapping[str, Any], FieldsOf(FeatureMatching), FieldsOf(DiscriminativeSpaceOptions)] | None
    ) = None


@register_in(MODEL_REGISTRY)
class DiscriminativeSpaceModel(LossNetworkModel):
    """Trains G by content and relation matching in T's space; T learns to tell real from fake sequences.

    G never sees T's verdict. With ``edge_frames`` a recurrent G learns from all frames of a sample, and T still from
    those with a full window. All else is in the base class.

    Source: Sections 3.1 and 3.2 of the paper; equations 1 to 6.
    """

    TrainOptions = DiscriminativeSpaceTrainOptions
    Options = DiscriminativeSpaceOptions
    without_window = 'No relation loss'

    options: DiscriminativeSpaceOptions

    def losses_of_g(self, joint: JointPass) -> dict[str, Tensor]:
        """Return content and relation loss; the latter is missing without a window."""
        matching = self.options.matching
        if self.radius != matching.radius:
            matching = replace(matching, radius=self.radius)
        return matching.by_name(joint.gen_features, joint.gt_features, edge_frames=self.options.edge_frames)

    def frames_for_t(self, frames: Tensor) -> Tensor:
        """Return the restored frames that get a gradient from T: all of a clip with ``edge_frames``."""
        return frames if self.options.edge_frames else super().frames_for_t(frames)

    def loss_of_t(self, joint: JointPass) -> SequenceLoss:
        """Return the cross-entropy of real and fake sequences."""
        return sequence_loss(joint.real_logits, joint.fake_logits)
