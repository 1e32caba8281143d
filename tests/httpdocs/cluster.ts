// Starts clusters of real processes, and lists their addresses.

import { Cluster } from "../console/cluster.js";

export interface NodeStatus {
  name: string;
  address: string;
  http_address: string;
}

/** Starts a cluster that ends with this process. FIRST_PORT chooses its gRPC and gossip ports. */
export async function startCluster(size: number) {
  const ports = process.env.FIRST_PORT ? ["--first-port", process.env.FIRST_PORT] : [];
  const cluster = await Cluster.start("--nodes", String(size), ...ports);
  const status = await cluster.kvctl("local", "status", "-o", "json");
  const nodes: [NodeStatus, ...NodeStatus[]] = JSON.parse(status).nodes;
  return { cluster, nodes };
}
