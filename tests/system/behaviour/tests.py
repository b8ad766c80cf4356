"""Tests that the comparison overlooks only what it should."""

import unittest

from .formats import Difference, Failure, format_differences, parse_accepted
from .output import compare_lines, describe_documents, describe_text


def compare_documents(old: str, new: str) -> tuple[str, ...]:
    return compare_lines(describe_documents(old), describe_documents(new))


class Comparison(unittest.TestCase):
    def test_a_new_field_passes(self) -> None:
        self.assertFalse(compare_documents('{"a":[{"b":1}]}', '{"z":0,"a":[{"b":1,"c":2}]}'))

    def test_any_other_change_to_a_document_fails(self) -> None:
        for new in ["", "{}", '{"a":[2]}', '{"a":[true]}', '{"a":[1,1]}', '{\n"a":[1]}', '{"a":[1]}\n{"a":[1]}']:
            self.assertTrue(compare_documents('{"a":[1]}', new), new)

    def test_a_varying_field_keeps_its_type(self) -> None:
        self.assertFalse(compare_documents('{"waited_ms":1}', '{"waited_ms":2}'))
        self.assertTrue(compare_documents('{"waited_ms":1}', '{"waited_ms":"1"}'))

    def test_text_is_compared_exactly(self) -> None:
        for new in ["{}", "{} \n", "{}\r\n", "{}\n\n", '{"a":1}\n']:
            self.assertTrue(compare_lines(describe_text("{}\n"), describe_text(new)), new)

    def test_different_results_give_different_changes(self) -> None:
        results = ["ax", "ay", "xab", "axb", "abx", "ba", "a", "b"]
        self.assertEqual(len({compare_lines(list("ab"), list(new)) for new in results}), len(results))

    def test_a_printed_difference_is_accepted_only_with_an_upgrade_step(self) -> None:
        differences = [Difference(version, "a: b", "true", ("+ 1: exit 1",)) for version in ("1.0.0", "1.0.0-clients")]
        printed = format_differences(differences)
        self.assertEqual(parse_accepted(f"# Header\n\nstep: Do this.\n{printed}\n"), differences)
        self.assertRaises(Failure, parse_accepted, printed)
