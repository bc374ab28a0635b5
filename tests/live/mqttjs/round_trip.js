// Usage: node round_trip.js URL TOPIC OPTIONS_JSON. Prints the received messages as JSON.
import { on } from "node:events";
import mqtt from "mqtt";

const [url, topic, options] = process.argv.slice(2);
const client = mqtt.connect(url, JSON.parse(options));
const received = [];

// As in typical applications, nothing waits for an acknowledgement.
client.on("connect", () => {
  client.subscribe(topic, { qos: 2 });
  for (const qos of [0, 1, 2]) client.publish(topic, `qos ${qos}`, { qos });
});
for await (const [, payload, packet] of on(client, "message", { close: ["close"] })) {
  if (received.push([payload.toString(), packet.qos]) === 3) break;
}
client.publish(topic, "bye");
await client.endAsync();
console.log(JSON.stringify(received));
