"""Content and relation matching: the generator's losses in the discriminative space.

Shapes: B is the batch size, T the number of ground-truth frames, K the number of generated frames and N the temporal
radius. C, h and w are the channels, height and width of a feature map.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated, Literal

import torch
from torch import Tensor

from dlvr_plugin.core.declarations import NOT_EMPTY, NOT_NEGATIVE, POSITIVE, NoOption, check_fields
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.method.frames.masks import weight_at, weighted_mean
from dlvr_plugin.method.paper.huber import Delta, Weight, huber, huber_loss

RelationDistance = Literal['elementwise', 'mean']


def content_matching(
    generated: Tensor, ground_truth: Tensor, *, delta: float = 0.01, weight: Tensor | None = None
) -> Tensor:
    """Return the content loss: the Huber distance between generated and ground-truth features.

    Args:
        generated: Features of the generated frames from one layer, (..., C, h, w).
        ground_truth: Features of the corresponding ground-truth frames, from the same layer and of the same shape.
        delta: Threshold of the Huber distance.
        weight: Non-negative weights of the positions, (B, T, 1, h, w).

    Returns:
        A non-negative scalar tensor. With ``weight``, one value per sample, whose mean is the weighted mean.

    Source: Equation 2 of the paper.
    """
    return _distance(generated, ground_truth, delta, weight)


def relation_matching(
    generated: Tensor,
    ground_truth: Tensor,
    neighbour: Tensor,
    *,
    delta: float = 0.01,
    relation_distance: RelationDistance = 'elementwise',
    weight: Tensor | None = None,
) -> Tensor:
    """Compute the relation loss between generated and ground-truth features.

    A frame's relation is the Huber distance between its features at time t and the ground-truth features at time t + n.
    The loss is the Huber distance between the relations of the generated and ground-truth frames.

    Args:
        generated: Features of the generated frames from one layer, (..., C, h, w).
        ground_truth: Features of the corresponding ground-truth frames, from the same layer and of the same shape.
        neighbour: Features of the ground-truth frames at offset n, from the same layer and of the same shape.
        delta: Threshold of all Huber distances.
        relation_distance: 'elementwise' compares the relations as feature maps. 'mean' first averages them to one
            value per frame.
        weight: Non-negative weights of the positions, (B, T, 1, h, w).

    Returns:
        A non-negative scalar tensor. With ``weight``, one value per sample, whose mean is the weighted mean.

    Source: Equation 4 of the paper.
    """
    gen_relation, gt_relation = (
        _relation(each, neighbour, delta, relation_distance) for each in (generated, ground_truth)
    )
    return _distance(gen_relation, gt_relation, delta, weight)


def _distance(generated: Tensor, ground_truth: Tensor, delta: float, weight: Tensor | None) -> Tensor:
    if weight is None:
        return huber_loss(generated, ground_truth, delta=delta)
    return weighted_mean(huber(generated, ground_truth, delta), weight)


def _relation(features: Tensor, neighbour: Tensor, delta: float, relation_distance: RelationDistance) -> Tensor:
    relation = huber(features, neighbour, delta)
    return relation.mean((-3, -2, -1), keepdim=True) if relation_distance == 'mean' else relation


def total_loss(content: Tensor, relation: Tensor | None = None, pixel: Tensor | None = None) -> Tensor:
    """Return the sum of the weighted loss terms, skipping terms that are None.

    ``DiscriminativeSpaceModel`` does not call this function, because its host model adds up the terms.

    Args:
        content: Scalar content loss.
        relation: Scalar relation loss, or None if there are no neighboring frames.
        pixel: Scalar pixel loss, or None if the host model adds it.

    Returns:
        The total loss as a scalar tensor.

    Source: Equation 6 of the paper.
    """
    terms = [term for term in (content, relation, pixel) if term is not None]
    return torch.stack(terms).sum() if len(terms) > 1 else content


def check_layers(name: str, layers: Sequence[int], num_layers: int) -> tuple[int, ...]:
    """Validate 1-based layer indices of the feature extractor and return them as a tuple.

    Raises:
        InvalidValueError: If ``layers`` is empty, contains duplicates, or refers to a layer that does not exist.
    """
    known = range(1, num_layers + 1)
    if isinstance(layers, (str, int)) or not layers or len(set(layers)) != len(layers) or set(layers) - set(known):
        raise InvalidValueError(
            f'{name} must be a non-empty subset of {list(known)} without duplicates, got {layers!r}.'
        )
    return tuple(layers)


@dataclass(frozen=True, kw_only=True)
class FeatureMatching:
    """The generator's content and relation losses, averaged over feature layers and neighboring frames.

    Call an instance with the features that the loss network T extracts from generated and ground-truth frames.

    Attributes:
        content_weight: Weight of the content loss.
        relation_weight: Weight of the relation loss.
        layers: Feature extractor layers to average the losses over, numbered from 1. All layers are used by default.
        delta: Threshold of all Huber distances.
        radius: Temporal radius N, which gives a window of 2N + 1 frames. 0 disables the relation loss.
        relation_distance: 'elementwise' compares relations as feature maps; 'mean' first averages them to one value
            per frame and layer.
        num_layers: Number of layers in the feature extractor.

    Raises:
        InvalidValueError: If a value is out of range.
        InvalidTypeError: If a value has the wrong type.

    Source: Equation 6 of the paper, without the pixel term.
    """

    content_weight: Weight = 1.0
    relation_weight: Weight = 1.0
    layers: Annotated[Sequence[Annotated[int, POSITIVE]], NOT_EMPTY] = (1, 2, 3, 4)
    delta: Delta = 0.01
    radius: Annotated[int, NOT_NEGATIVE] = 1
    relation_distance: RelationDistance = 'elementwise'
    num_layers: Annotated[int, POSITIVE, NoOption()] = 4

    def __post_init__(self) -> None:
        check_layers('layers', self.layers, self.num_layers)
        check_fields(self)

    def __call__(
        self,
        gen_features: Sequence[Tensor],
        gt_features: Sequence[Tensor],
        *,
        edge_frames: bool = False,
        weight: Tensor | None = None,
    ) -> tuple[Tensor, Tensor | None]:
        """Compute the weighted content and relation losses.

        The content loss is averaged over layers and frames. The relation loss is averaged over layers and over all
        (generated frame, neighboring ground-truth frame) pairs. All pairs have equal weight, so a frame with fewer
        neighbors contributes less to the relation loss.

        Args:
            gen_features: Features of the K generated frames, one tensor (B, K, C, h, w) per layer. K is T - 2N or T,
                where N is ``radius``.
            gt_features: Features of the T ground-truth frames, one tensor (B, T, C, h, w) per layer.
            edge_frames: If True, use all T frames, which requires K = T. Frames near either end of the clip are paired
                with the available neighbors. If False, only the T - 2N frames with a full window receive gradients.
            weight: Non-negative pixel weights (B, T, 1, H, W) of the ground-truth frames.

        Returns:
            The content loss and the relation loss. The relation loss is None if ``radius`` is 0. With ``weight``, each
            loss has one value per sample, and their mean is the weighted mean over the batch.

        Raises:
            InvalidValueError: If there are too few generated frames.
        """
        num_frame, num_gen = gt_features[0].shape[1], gen_features[0].shape[1]
        first = 0 if edge_frames else self.radius
        last = num_frame - first
        if num_gen < last - first:
            raise InvalidValueError(
                f'Expected at least {last - first} generated frames for {num_frame} ground-truth frames with '
                f'radius={self.radius} and edge_frames={edge_frames}, got {num_gen}.'
            )
        skipped = (num_gen - (last - first)) // 2
        offsets = [offset for offset in range(-self.radius, self.radius + 1) if offset != 0]
        spans = [(max(first, -offset), min(last, num_frame - offset)) for offset in offsets]  # the neighbor exists
        num_pairs = sum(end - begin for begin, end in spans)
        contents, relations, pooled = [], [], None
        for layer in self.layers:
            gt = gt_features[layer - 1].detach()
            generated = gen_features[layer - 1][:, skipped : skipped + last - first]
            if weight is not None and (pooled is None or pooled.shape[-2:] != gt.shape[-2:]):
                pooled = weight_at(weight, gt)
            contents.append(
                content_matching(generated, gt[:, first:last], delta=self.delta, weight=_frames(pooled, first, last))
            )
            for offset, (begin, end) in zip(offsets, spans, strict=True):
                matched = relation_matching(
                    generated[:, begin - first : end - first],
                    gt[:, begin:end],
                    gt[:, begin + offset : end + offset],
                    delta=self.delta,
                    relation_distance=self.relation_distance,
                    weight=_frames(pooled, begin, end, offset),
                )
                relations.append((end - begin) * len(offsets) / num_pairs * matched)  # weight by the number of pairs
        content = self.content_weight * torch.stack(contents).mean(0)
        relation = self.relation_weight * torch.stack(relations).mean(0) if relations else None
        return content, relation

    def by_name(
        self,
        gen_features: Sequence[Tensor],
        gt_features: Sequence[Tensor],
        *,
        edge_frames: bool,
        weight: Tensor | None = None,
    ) -> dict[str, Tensor]:
        """Return the losses keyed by their names in the training log. The relation loss is omitted if radius is 0."""
        content, relation = self(gen_features, gt_features, edge_frames=edge_frames, weight=weight)
        return {'l_g_content': content} | ({} if relation is None else {'l_g_relation': relation})


def _frames(weight: Tensor | None, begin: int, end: int, offset: int = 0) -> Tensor | None:
    """Return the weights of a range of frames, limited by the weights of their neighbors at an offset."""
    if weight is None:
        return None
    return weight[:, begin:end].minimum(weight[:, begin + offset : end + offset]) if offset else weight[:, begin:end]
