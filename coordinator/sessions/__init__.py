"""Session ownership: who may connect, takeovers, expiry and wills."""
