"""What a coordinator contributes to metrics, health and status reports, and the trace switches."""
