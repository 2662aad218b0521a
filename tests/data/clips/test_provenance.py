"""The description that a prepared dataset stores."""

import pytest

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.provenance import read_description


@pytest.mark.parametrize('text', ['[]', 'null', '{"degradation": {"scale": 4}}'])
def test_malformed_description_is_reported_as_corrupt(tmp_path, text):
    (tmp_path / '.prepare.json').write_text(text)
    with pytest.raises(DataError, match='.prepare.json is corrupt'):
        read_description(tmp_path)
