<?xml version="1.0" encoding="UTF-8"?>
<!-- The jars of the embedded stack. Spark's own ivy resolves them (admin/stack/jars.py). -->
<ivy-module version="2.0">
  <info organisation="sluicemq" module="stack"/>
  <configurations>
    <conf name="broker" description="what runs one Kafka broker in KRaft mode"/>
    <conf name="connector" description="what PySpark needs besides its own jars to read and write Kafka"/>
  </configurations>
  <dependencies>
    <!-- Not 4.3.0 to 4.4.0, which can leave a transaction open for good after a crash (KAFKA-20734). A newer one must
         pass tests/cluster/test_leaderless_transactions.py. -->
    <dependency org="org.apache.kafka" name="kafka_2.13" rev="4.2.2" conf="broker->default"/>
    <!-- Without a binding of slf4j the broker would log nothing, not even that it has started. -->
    <dependency org="org.apache.logging.log4j" name="log4j-slf4j-impl" rev="2.26.1" conf="broker->default"/>
    <dependency org="org.apache.spark" name="spark-sql-kafka-0-10_2.13" rev="4.3.0" conf="connector->default">
      <!-- PySpark ships these, in these versions; a second copy would only cost time. -->
      <exclude org="org.apache.hadoop"/>
      <exclude org="org.scala-lang"/>
      <exclude org="org.scala-lang.modules"/>
      <exclude org="org.slf4j"/>
      <exclude org="org.apache.spark" module="spark-tags_2.13"/>
      <exclude org="org.xerial.snappy"/>
      <exclude org="at.yawk.lz4"/>
      <exclude org="com.google.code.findbugs"/>
    </dependency>
  </dependencies>
</ivy-module>
