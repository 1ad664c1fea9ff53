<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Twinshore</short>
  <description>Replication, quorum, administration and NBD of a Twinshore site or witness.</description>
  <port protocol="tcp" port="7780-7782"/>
  <port protocol="tcp" port="10809"/>
</service>
