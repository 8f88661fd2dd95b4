"""Publishes one message with paho-mqtt and the flags of mosquitto_pub; ends with 0 once it is acknowledged on the first connection."""

import sys

import paho.mqtt.client as mqtt

flags = dict(zip(sys.argv[1::2], sys.argv[2::2], strict=True))
protocol = {"mqttv311": mqtt.MQTTv311, "mqttv5": mqtt.MQTTv5}[flags["-V"]]
client, reasons = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, protocol=protocol), []
client.on_connect = lambda *_: client.publish(flags["-t"], flags["-m"], int(flags["-q"]))
client.on_publish = lambda _client, _data, _id, reason, _properties: reasons.append(reason)
client.will_set(flags["--will-topic"])
client.connect(flags["-h"], int(flags["-p"]), keepalive=int(flags["-k"]))
while not reasons:
    assert client.loop() == mqtt.MQTT_ERR_SUCCESS, "the connection has ended"
assert not reasons[0].is_failure, f"the message was answered {reasons[0]}"
client.disconnect()
