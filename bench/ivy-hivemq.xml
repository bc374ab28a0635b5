<?xml version="1.0" encoding="UTF-8"?>
<!-- An optional peer of the benches (bench/brokers.py). -->
<ivy-module version="2.0">
  <info organisation="sluicemq" module="hivemq"/>
  <configurations>
    <conf name="hivemq" description="HiveMQ Community Edition as a library"/>
  </configurations>
  <dependencies>
    <dependency org="com.hivemq" name="hivemq-community-edition-embedded" rev="2025.5" conf="hivemq->default"/>
  </dependencies>
</ivy-module>
