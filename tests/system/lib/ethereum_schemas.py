"""The schemas in a checkout of ethereum/execution-apis."""

from pathlib import Path

import yaml
from jsonschema import Draft7Validator


class Specification:
    def __init__(self, checkout):
        def load(folder):
            return [yaml.safe_load(it.read_text()) for it in Path(checkout, "src", folder).glob("*.yaml")]

        self.schemas = {name: schema for file in load("schemas") for name, schema in file.items()}
        self.methods = {method["name"]: method for file in load("eth") for method in file}

    def check(self, method, params, result):
        """Fails unless a request and its result both fit."""
        described = self.methods[method]
        for param, value in zip(described.get("params", []), params, strict=False):
            self._validate(param["schema"], value, f"{method}: {param['name']}")
        schema = described["result"]["schema"]
        # An empty list fits both alternatives of FilterResults, of which the schema allows only one.
        if result != [] or "FilterResults" not in str(schema):
            self._validate(schema, result, f"the result of {method}")

    def _validate(self, schema, value, what):
        validator = Draft7Validator({"allOf": [schema], "components": {"schemas": self.schemas}})
        errors = [it.message for it in validator.iter_errors(value)]
        assert not errors, f"{what}: {errors}"
