"""Random client scripts that must have the same outcome on Mosquitto and on SluiceMQ."""
