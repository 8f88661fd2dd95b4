"""The cases of bad_links.py, and the network on which they run."""
