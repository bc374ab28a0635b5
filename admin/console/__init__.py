"""The web console, built with NiceGUI (ADR 41).

Pages call the HTTP API in process with the user's session, so authorization and validation exist only there.
"""
