<?xml version="1.0" encoding="UTF-8"?>
<!-- What Spark needs for the IAM login of Amazon MSK. It is fetched only for such a login. -->
<ivy-module version="2.0">
  <info organisation="sluicemq" module="msk"/>
  <configurations>
    <conf name="msk"/>
  </configurations>
  <dependencies>
    <dependency org="software.amazon.msk" name="aws-msk-iam-auth" rev="2.4.0" conf="msk->default">
      <!-- Spark has these. -->
      <exclude org="org.slf4j"/>
      <exclude org="com.fasterxml.jackson.core"/>
      <exclude org="io.netty"/>
      <exclude org="org.apache.httpcomponents"/>
      <exclude org="commons-codec"/>
      <exclude org="commons-logging"/>
    </dependency>
  </dependencies>
</ivy-module>
