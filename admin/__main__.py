"""`python -m admin` runs the `sluicemq` command when its script is not on PATH."""

from admin.cli.main import main

if __name__ == "__main__":
    main()
