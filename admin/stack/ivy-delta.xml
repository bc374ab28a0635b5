<?xml version="1.0" encoding="UTF-8"?>
<!-- The jars of Delta Lake for the Spark that we run on (sluicemq.formats.archive.DELTA_PACKAGE), for who wants archives to be its
     tables. Each is named by itself: what else they depend on, Spark has. -->
<ivy-module version="2.0">
  <info organisation="sluicemq" module="delta"/>
  <configurations>
    <conf name="delta" description="what PySpark needs besides its own jars to read and write Delta Lake"/>
  </configurations>
  <dependencies defaultconf="delta->default">
    <dependency org="io.delta" name="delta-spark_4.3_2.13" rev="4.5.0" transitive="false"/>
    <dependency org="io.delta" name="delta-storage" rev="4.5.0" transitive="false"/>
    <dependency org="io.delta" name="delta-kernel-api" rev="4.5.0" transitive="false"/>
    <dependency org="io.delta" name="delta-kernel-defaults" rev="4.5.0" transitive="false"/>
    <dependency org="io.delta" name="delta-kernel-unitycatalog" rev="4.5.0" transitive="false"/>
  </dependencies>
</ivy-module>
