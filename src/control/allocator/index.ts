/**
 * Allocation: what networks, services, tasks and nodes are given by the cluster before they can work: subnets, VXLAN ids, virtual
 * addresses, published ports, addresses. Tasks wait in state `new`, with the reason in their status, until all is there; then they
 * are `pending`.
 * - Every address, port, subnet and VXLAN id has one owner. An address rests before it has another (`ADDRESS_REST_MS`), a VXLAN id
 *   until no task of the network that had it is left. A port does not: who removes a service and makes another may have its port at once.
 * - What is taken stands in the store alone: a new leader reads it all before it gives anything out.
 */

export { restOf, type Writes } from './address-cooldown.ts';
export { allocateLoop } from './allocator.ts';
export { WAITING_MESSAGE } from './messages.ts';
export { newOverlaps, type Overlap, overlapsOf } from './overlap.ts';
export { blockOver, type NodeBlock, nodeBlocks } from './subnet-choice.ts';
export type { SubnetUsage } from './subnet-pool.ts';
export { restingUntil } from './task-addresses.ts';
export { PENDING_MESSAGE } from './tasks.ts';
export { attachedTo, networkUsage, taskInTheWay, tasksInNetwork } from './usage.ts';
export { networkRemoval } from './vxlan-cooldown.ts';
