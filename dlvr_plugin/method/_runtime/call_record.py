"""Lets a training run see which of the plugin's losses are called.

Forward hooks are not enough, because a model may call ``forward`` directly, or build a loss during its step.
"""

RECORDS: list[dict[int, type]] = []
"""Each dict in this list receives the class of every called loss, by the ``id`` of the loss."""


def note_call(loss: object) -> None:
    """Add a loss to the open records. This function must stay simple enough for ``torch.compile`` to trace."""
    for record in RECORDS:
        record[id(loss)] = type(loss)
