"""The web console, built with NiceGUI (docs/adr/0041-web-console.md).

Pages call the HTTP API in process with the user's session, so authorization and validation exist only there.
"""
