"""What all other folders build on: failures and messages, encodings, the network, and the rules of a registration.

`timer_service.py` is here too, since not only the timer calls systemd: so does the code that restarts a coin's node.
"""
