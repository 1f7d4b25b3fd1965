"""The size of a node's terminal on a laptop. No lab is needed."""

import json

from playwright.sync_api import expect

#: The lines of `crm_mon -1` with three resources and a failed action, and two prompts.
ROWS = 21


def test_a_terminal_has_room_for_crm_mon(served):
    desk, rows = served[0], []

    def note(frame):
        if '"set_size"' in str(frame):
            rows.append(json.loads(frame)[1])

    desk.page.on("websocket", lambda socket: socket.on("framesent", note))
    expect(desk.first_page).to_be_visible()
    desk.page.evaluate("halabTerminal('halab ssh pacemaker01')")
    expect(desk.page.locator(".jp-Terminal")).to_be_visible()
    desk.page.wait_for_timeout(2000)  # until the layout has its final size
    desk.shot("terminal-on-a-laptop")
    assert rows[-1] >= ROWS
    assert desk.first_page.bounding_box()["height"] > 240
