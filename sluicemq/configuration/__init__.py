"""The settings of all components: a flag overrides the environment, then the TOML file, then the default.

sections/      the declarations; a new setting is one field there
model          what a declaration means, and how pydantic-settings fills it
sources        the environment and the file
catalog        all settings by name
tbmq_names     TBMQ's names for them
unknown_names  misspelt settings
named_files    whether the files that they name can be read
startup        what every command does before it reads its flags
arguments      the same for the Spark jobs' argparse
cache_folder   where downloads are kept
masking        values without their secrets

It imports no component, so each component knows the others' settings without loading their libraries.
"""
