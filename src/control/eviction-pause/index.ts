/**
 * What is not replaced at once though its node is down: the service asks for patience, or so many nodes vanished together that the network is
 * more likely to blame than the machines.
 */

export { staysUntil } from './down-nodes.ts';
export { type Brake, brakeLoop } from './loop.ts';
