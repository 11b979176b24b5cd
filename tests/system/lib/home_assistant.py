"""Runs Home Assistant on a folder of configuration, and keeps its sensors' states in states.json there.

The tests start this with the Python that has Home Assistant. The command `hass` insists on its web interface, which
would fetch many more packages. So this sets up only the core and the REST integration, as `hass` does.
"""

import asyncio
import json
import logging
import sys
from pathlib import Path

from homeassistant import bootstrap, config, config_entries, core, loader
from homeassistant.components import network
from homeassistant.setup import async_setup_component


async def main(folder: Path) -> None:
    hass = core.HomeAssistant(str(folder))
    hass.config.skip_pip = True
    loader.async_setup(hass)
    settings = await config.async_hass_config_yaml(hass)
    hass.config_entries = config_entries.ConfigEntries(hass, settings)
    assert await bootstrap.async_load_base_functionality(hass)

    # Its HTTP client needs the list of interfaces.
    await network.async_get_network(hass)
    for integration in "homeassistant", "rest":
        assert await async_setup_component(hass, integration, settings), integration
    await hass.async_start()

    while True:
        states = {state.object_id: {"state": state.state, **state.attributes} for state in hass.states.async_all()}
        (folder / "states.new").write_text(json.dumps(states))
        (folder / "states.new").replace(folder / "states.json")
        await asyncio.sleep(0.25)


if __name__ == "__main__":
    logging.basicConfig(level=logging.WARNING)
    asyncio.run(main(Path(sys.argv[1])))
