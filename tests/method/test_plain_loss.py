"""``PlainLoss`` is an ordinary module, and ``LearnedPerceptualLoss`` adds only an Adam step to it."""

import copy

import pytest
import torch

from dlvr_plugin.method.recipes.builtin import RECIPES
from dlvr_plugin.method.recipes.plain_loss import PlainLoss
from tests.method.calls import assert_near, assert_same, pair, seeded_loss, state_of, step


@pytest.mark.parametrize('is_masked', [False, True])
@pytest.mark.parametrize('recipe', RECIPES)
def test_plain_loss_with_pytorchs_adam_equals_the_wrapper(recipe, is_masked):
    wrapper = seeded_loss(recipe=recipe)
    plain = PlainLoss(recipe=RECIPES[recipe], net_t=copy.deepcopy(wrapper.net_t))
    optimizer = torch.optim.Adam(plain.parameters(), 4e-4, (0.9, 0.99))
    for index in range(2):
        output, target = pair(1, 3, 3, 40, 44, seed=index)
        batch = output, target, (target > 0.1 if is_masked else None)
        torch.manual_seed(index)  # the wrapper seeds its shift with the step count
        loss_g, loss_t = plain(*batch)
        optimizer.zero_grad()
        loss_g.backward(inputs=[output], retain_graph=True)
        loss_t.backward(inputs=list(plain.parameters()))
        optimizer.step()
        found = step(wrapper, *batch)
        assert_near(found['loss'], loss_g, 1e-4)
        assert_near(found['gradient'], output.grad, 1e-2)


def test_call_changes_no_state_and_has_a_second_derivative():
    torch.manual_seed(0)
    plain, (output, target) = PlainLoss(), pair(1, 3, 48, 48)
    before = state_of(plain)
    (gradient,) = torch.autograd.grad(plain(output, target)[1], output, create_graph=True)
    assert torch.autograd.grad(gradient.square().sum(), output)[0].norm() > 0
    assert_same(state_of(plain), before)
