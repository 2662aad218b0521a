"""A wrapper of ``PlainLoss`` that checks its input and trains the loss network during the forward pass."""

import math
from collections.abc import Sequence
from dataclasses import replace
from numbers import Real
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, ClassVar, Literal

import torch
from torch import Tensor

from dlvr_plugin.core.declarations import CHANNELS, NOT_EMPTY, NOT_NEGATIVE, POSITIVE, check_arguments, check_value
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.versions import autocast_disabled, uncompiled
from dlvr_plugin.method.frames.inputs import MIN_SIZE, Clips, accepted_channels, as_clips, check_inputs
from dlvr_plugin.method.paper.feature_matching import FeatureMatching
from dlvr_plugin.method.paper.huber import Weight
from dlvr_plugin.method.paper.joint_step import joint_step
from dlvr_plugin.method.paper.loss_network import JointPass, LossNetwork
from dlvr_plugin.method.recipes import builtin
from dlvr_plugin.method.recipes.builtin import RecipeArguments, choose_recipe
from dlvr_plugin.method.recipes.input_monitor import InputMonitor, records_keywords
from dlvr_plugin.method.recipes.plain_loss import PlainLoss
from dlvr_plugin.method.recipes.recipe import Recipe
from dlvr_plugin.method.recipes.recipe_state import RecipeState, name_tensor
from dlvr_plugin.method.trainer_support.calls import note_call
from dlvr_plugin.method.trainer_support.recomputation import compute_once
from dlvr_plugin.method.trainer_support.scalar_loss import LossWeight, ScalarLoss, as_scalar_loss  # noqa: F401  stored tensors name it here
from dlvr_plugin.method.trainer_support.self_training_t import BETAS, SelfTrainingT
from dlvr_plugin.stored.pickles import upgrade_learned_loss

if TYPE_CHECKING:
    _RecipeArgument = builtin.RecipeName | Recipe
    _BackboneArgument = str | Path
else:  # the annotations also declare the options, and an option file contains only text
    _RecipeArgument, _BackboneArgument = builtin.RecipeName, str


class LearnedPerceptualLoss(RecipeState):
    """A perceptual loss that trains its own feature network T, without an adversarial term for the generator.

    In training mode with gradients enabled, each call also takes one optimizer step for T. T is excluded from
    ``parameters()``, so the caller's optimizer, EMA and DDP wrapper ignore it. T runs in float32 on the same device as
    the input. ``state_dict()`` contains T, its optimizer state and its step count. The attributes
    ``lr`` and ``*_weight`` can be changed during a run. For a trainer that multiplies the result by ``loss_weight``
    itself, set ``trainer_applies_weight = True`` in a subclass.

    Args:
        loss_weight: Weight of the loss. A weight of 1 pairs well with an L1 loss of weight 1.
        recipe: The loss network and the loss terms: learned heads on a frozen ResNet, with ('antialiased') or without
            ('backbone') terms against aliasing, ``TextureNetT`` ('texture'), or the paper's ``LossNetT`` ('pointwise').
            The default is 'antialiased' for RGB and grayscale, 'texture' for other channel counts, and 'pointwise' if
            ``start`` is 'bundled'. If no argument selects a recipe, a loaded state does. In Python, a ``Recipe`` also
            works.
        backbone: The frozen ResNet: 'bundled' for a distilled ResNet-18, 'resnet18' to download the original (47 MB),
            or the path of its weights.
        fidelity_weight: Factor for the weight of the recipe's pixel error. Higher values give a result that is closer
            to the target. The pointwise recipe does not have this term.
        start: Initial weights of T: 'random', or 'bundled' for the ``LossNetT`` that is bundled with the plugin,
            which requires the pointwise recipe.
        layers: Indices of the layers of T whose features are matched. The default is 2 and 3 of the texture recipe's
            three layers, and all four layers of the other recipes.
        lr: Learning rate of T.
        grid_weight: Weight of the penalty on grid artifacts, or 0 to disable it.
        grid_period: Period of the grid and alias terms in pixels, which defaults to the option file's ``scale``
            unless that divides 4. Periods that divide it are also penalized. In Python, set it to the scale factor
            unless that is 1, 2 or 4.
        alias_weight: Weight of the antialiased recipe's penalty on detail that follows the input's pixel grid. Higher
            values give less mosaic and a softer result.
        excess_weight: Weight of the penalty on fine detail that the target lacks. With ``recipe='backbone'``, set it to
            20 for blurred or compressed input.
        relation_weight: Weight of the relation loss relative to the content loss. It applies only to clips. Recipes
            with a ResNet skip it for weights up to 1, at which it has no effect, and report such a weight.
        radius: Number of neighboring frames on each side that the relation loss uses.
        random_shift: Number of rows and columns to crop from the input at a random offset. The value is reduced
            automatically for small frames.
        value_range: Range of the input values, as ``(black, white)``. The loss grows with the range, as an L1 loss
            does.
        num_channels: Number of input channels. With 3, grayscale input is also accepted.
        reduction: 'mean' returns a scalar. 'none' returns one value per sample, and their mean is that scalar.
        time_dim: Time dimension of clips: 1 for (B, T, C, H, W), or 2 for (B, C, T, H, W).
        synchronize: If true, all processes of a distributed run train one T, and must make the same number of training
            calls. If false, each process trains its own T.

    Raises:
        InvalidValueError: If an argument is out of range.
        InvalidTypeError: If an argument has the wrong type.
        CheckpointError: If ``backbone`` is a file that does not contain a ResNet-18.
        DataError: If the backbone cannot be downloaded.

    Source: Equations 1 to 4 of the paper. Only the pointwise recipe has the paper's T, and all penalties are ours.
    """

    loss_weight = LossWeight()
    trainer_applies_weight: ClassVar[bool] = False
    scale: float  # the factor that the loss applies
    _custom_recipe: Recipe | None  # built-in recipes are looked up by name, so pickles do not contain them
    excess_weight, alias_weight = 0.0, 4.0  # the defaults
    _given: tuple[str, ...] = ()  # the names of the arguments that the caller has passed

    @records_keywords
    def __init__(
        self,
        *,
        loss_weight: Weight = 1.0,
        recipe: _RecipeArgument | None = None,
        backbone: _BackboneArgument = 'bundled',
        fidelity_weight: Weight = 1.0,
        start: Literal['random', 'bundled'] = 'random',
        layers: Annotated[Sequence[Annotated[int, POSITIVE]], NOT_EMPTY] | None = None,
        lr: Weight = 4e-4,
        grid_weight: Weight = 10.0,
        grid_period: Annotated[int, POSITIVE] = 4,
        alias_weight: Weight = 4.0,
        excess_weight: Weight = 0.0,
        relation_weight: Weight = 1.0,
        radius: Annotated[int, NOT_NEGATIVE] = 1,
        random_shift: Annotated[int, NOT_NEGATIVE] = 16,
        value_range: Sequence[float] = (0.0, 1.0),
        num_channels: Annotated[int, CHANNELS] = 3,
        reduction: Literal['mean', 'none'] = 'mean',
        time_dim: Literal[1, 2] = 1,
        synchronize: bool = True,
    ) -> None:
        backbone = str(backbone) if isinstance(backbone, Path) else backbone
        check_arguments(LearnedPerceptualLoss, {**locals(), 'recipe': None if isinstance(recipe, Recipe) else recipe})
        super().__init__()
        self._backbone, self._custom_recipe = backbone, recipe if isinstance(recipe, Recipe) else None
        named = recipe.name if isinstance(recipe, Recipe) else recipe
        self._arguments = RecipeArguments(named, backbone, max(layers or [0]), start, num_channels)
        self.recipe = choose_recipe(self._arguments)
        self._check_recipe(backbone, start, fidelity_weight, excess_weight, num_channels)
        if len(value_range) != 2 or not -math.inf < value_range[0] < value_range[1] < math.inf:
            raise InvalidValueError(
                f'value_range must be two finite numbers (black, white) with black < white, got {value_range!r}.'
            )
        if grid_period > MIN_SIZE:
            raise InvalidValueError(f'grid_period must be at most {MIN_SIZE}, got {grid_period}.')
        self.loss_weight, self.grid_weight, self.grid_period = loss_weight, grid_weight, grid_period
        self.fidelity_weight, self.excess_weight, self.alias_weight = fidelity_weight, excess_weight, alias_weight
        self.random_shift, self.value_range, self.reduction = random_shift, tuple(value_range), reduction
        self.start, self.num_channels, self.time_dim = start, num_channels, time_dim
        self._monitor = InputMonitor()
        if grid_period == 1 and (grid_weight or (alias_weight and 'alias_weight' in self._given)):
            self._monitor.warn(
                'period',
                'has no grid penalty or alias penalty with grid_period=1, because an error that repeats at every pixel '
                'is not a pattern. Remove grid_period, or set it to the period of the visible pattern.',
            )
        self._report_ignored_backbone()
        net_t, name = self._build_network(self.recipe), name_tensor(self.recipe)
        self._set_learner(SelfTrainingT(net_t, lr, BETAS, is_shared=synchronize, name=name).float())
        self.matching = FeatureMatching(
            layers=self._recipe.layers if layers is None else layers,
            radius=radius,
            relation_weight=relation_weight,
            num_layers=self.net_t.num_layers,
        )

    def _check_recipe(
        self, backbone: str, start: str, fidelity_weight: float, excess_weight: float, num_channels: int
    ) -> None:
        """Reject the arguments that the selected recipe would ignore or does not support."""
        if backbone != 'bundled' and not self._recipe.has_backbone:
            raise InvalidValueError(
                f'backbone={backbone!r} requires a recipe with a ResNet, got {self.recipe!r}. Remove one of them.'
            )
        if not self._recipe.accepts(num_channels):
            raise InvalidValueError(
                f'The {self.recipe} recipe requires RGB or grayscale, got num_channels={num_channels}. Remove the '
                'arguments recipe and backbone.'
            )
        if start == 'bundled' and self._recipe.pretrained is None:
            raise InvalidValueError(
                f"start='bundled' requires recipe='pointwise', got {self.recipe!r}. Remove one of them."
            )
        terms, named = self._recipe.terms, [each.weight for each in self._recipe.terms.values()]
        for term, weight, default in (('fidelity', fidelity_weight, 1), ('excess', excess_weight, 0)):
            if weight != default and term not in terms and f'{term}_weight' not in named:
                raise InvalidValueError(
                    f'{term}_weight={weight} has no effect in the {self.recipe} recipe. Remove it, or choose another '
                    'recipe.'
                )
        if start == 'bundled' and num_channels not in accepted_channels(3):
            raise InvalidValueError(
                f"start='bundled' requires RGB or grayscale, got num_channels={num_channels}. Use start='random'."
            )

    @property
    def _recipe(self) -> Recipe:
        return self._custom_recipe or builtin.RECIPES[self.recipe]

    def _build_network(self, name: str) -> LossNetwork:
        recipe = self._custom_recipe or builtin.RECIPES[name]
        if self.start == 'bundled' and recipe.pretrained is not None:
            return recipe.pretrained()
        options = {'backbone': self._backbone} if recipe.has_backbone else {}
        return recipe.network(num_in_ch=self.num_channels, **options)

    def _can_adopt(self, name: str) -> bool:
        return choose_recipe(self._arguments, name) == name

    def _adopt(self, name: str) -> None:
        self.recipe = name
        layers = self.matching.layers if self._arguments.deepest_layer else self._recipe.layers
        self.matching = replace(self.matching, layers=layers, num_layers=self.net_t.num_layers)

    def __setattr__(self, name: str, value: Any) -> None:
        """Reject a schedule that leaves the valid range, because a negative weight would reward the error."""
        # traiNNer-redux gives a negative loss_weight a meaning, and checking a tensor would wait for the GPU.
        if name in ('fidelity_weight', 'grid_weight', 'alias_weight', 'excess_weight', 'lr') and isinstance(
            value, Real
        ):
            check_value(name, float(value), Weight)
        super().__setattr__(name, value)

    def __setstate__(self, state: dict[str, Any]) -> None:
        state = upgrade_learned_loss(state)
        super().__setstate__({'_monitor': InputMonitor(), **state, '_arguments': RecipeArguments(*state['_arguments'])})

    @property
    def relation_weight(self) -> float:
        """The weight of the relation loss relative to the content loss."""
        return self.matching.relation_weight

    @relation_weight.setter
    def relation_weight(self, weight: float) -> None:
        self.matching = replace(self.matching, relation_weight=weight)
        self._given = tuple({*self._given, 'relation_weight'})

    def forward(self, output: Tensor, target: Tensor, weight: Tensor | None = None) -> Tensor:
        """Compute the loss and, in training mode, update T.

        Args:
            output: Restored images (B, C, H, W) or clips (B, T, C, H, W), of at least 17x17 pixels. The relation loss
                requires clips with at least ``2 * radius + 1`` frames.
            target: Ground truth of the same shape. It gets no gradient.
            weight: Mask or non-negative pixel weights of the same shape, in which any dimension may have size 1. Pixels
                with weight 0 are ignored and may be NaN.

        Returns:
            The loss as a scalar tensor, or with shape (B,) if ``reduction`` is 'none'.

        Raises:
            InvalidValueError: If the arguments are swapped, or their shapes differ or are not supported.
        """
        note_call(self)
        # A backward pass and an optimizer step cannot be part of a compiled graph.
        return uncompiled(self._forward)(output, target, weight)

    def _forward(self, output: Tensor, target: Tensor, weight: Tensor | None) -> Tensor:
        check_inputs(output, target, weight, num_channels=self.num_channels, time_dim=self.time_dim)
        self._follow_load_in_place()
        self._move_learner(output.device)
        inputs = (output, target) if weight is None else (output, target, weight)
        with autocast_disabled(output.device):
            loss = compute_once(self, lambda: self._compute(self._prepare(output, target, weight)), inputs)
        return as_scalar_loss(loss) if self.reduction == 'mean' else loss

    def _prepare(self, output: Tensor, target: Tensor, weight: Tensor | None) -> Clips:
        """Convert the arguments for T, and report anything that makes the loss less effective."""
        clips = as_clips(output, target, weight, time_dim=self.time_dim, value_range=self.value_range)
        self._monitor.check_values(clips, weight, self.value_range, self.time_dim)
        self._report_ignored_backbone()
        self._report_ignored_relation(output, target, clips.target.shape[1])
        if not self.training and clips.output.requires_grad and self.start == 'random' and self.learner.is_untrained:
            self._monitor.warn(
                'eval',
                'is in eval() mode, so its loss network stays untrained, which weakens the loss. Unlike LPIPS, '
                'this loss must be in train() mode during training. For validation, use torch.no_grad().',
            )
        return Clips(*(each if each is None else each.expand(-1, -1, self.net_t.num_in_ch, -1, -1) for each in clips))  # type: ignore[arg-type]

    def _report_ignored(self, name: str, value: Any, advice: str) -> None:
        self._monitor.warn(name, f'ignores {name}={value!r} in the {self.recipe} recipe. Remove it, or {advice}.')

    def _report_ignored_backbone(self) -> None:
        if 'backbone' in self._given and not self._recipe.has_backbone:
            self._report_ignored('backbone', self._backbone, "set recipe='antialiased'")

    def _report_ignored_relation(self, output: Tensor, target: Tensor, num_frames: int) -> None:
        weight, radius, least = self.relation_weight, self.matching.radius, self._recipe.negligible_relation
        is_set, has_radius = 'relation_weight' in self._given or weight != 1, 'radius' in self._given and radius > 0
        if radius and weight > least:
            if num_frames <= 2 * radius:
                self._monitor.report_no_relation(output, target, num_frames, radius, is_set or has_radius)
        elif weight and (is_set or has_radius):
            name, value = ('relation_weight', weight) if is_set else ('radius', radius)
            self._report_ignored(name, value, f'set relation_weight above {least:g}' if radius else 'raise radius')

    def _settings(self) -> dict[str, Any]:
        """Return the current values of the attributes that the recipe's terms name, and report unused ones."""
        settings = {}
        for name, term in self._recipe.terms.items():
            if not hasattr(self, weight := term.weight_name(name)):
                self._monitor.warn(weight, f'has no attribute {weight}, so the term {name!r} has weight 1. Assign it.')
            settings[weight] = getattr(self, weight, 1.0)
            settings.update({each: getattr(self, each) for each in term.arguments.values() if hasattr(self, each)})
        for name in sorted({*builtin.SETTINGS, *(f'{term}_weight' for term in self._recipe.terms)} - set(settings)):
            value = getattr(self, name, 0)
            if isinstance(value, Real) and value and (name in self._given or value != builtin.SETTINGS.get(name)):
                self._report_ignored(name, value, 'start a new loss with a recipe that uses it')
        return settings

    def _compute(self, clips: Clips) -> Tensor:
        """Run the stages of ``PlainLoss.forward``, and train T on the same pass."""
        learner, is_learning = self.learner, self.training and torch.is_grad_enabled()
        plain = PlainLoss(  # built per call, because attributes can be assigned and a loaded state can replace T
            recipe=self._recipe,
            net_t=self.net_t,
            matching=self.matching,
            settings=self._settings(),
            random_shift=self.random_shift if is_learning else 0,
            per_sample=self.reduction == 'none',
        )
        if is_learning:
            learner.synchronize()
        view = plain.view(clips, learner.next_offsets)

        def train_t(joint: JointPass) -> None:
            if is_learning:
                learner.learn(joint, plain.counted_logits(joint, view), retain_graph=plain.per_sample)

        if torch.is_grad_enabled():
            distance, _ = joint_step(
                view.output,
                lambda output: plain.features(view._replace(output=output)),
                lambda joint: {'distance': plain.distance(joint, view)},
                train_t,
                per_sample=plain.per_sample,
            )
        else:
            distance = plain.distance(plain.features(view), view)
        black, white = self.value_range
        return self.scale * (white - black) * plain.loss_g(distance, clips, learner.steps)
