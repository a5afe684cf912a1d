/**
 * Moves the objects of a Docker Swarm to another cluster, through the Docker Engine API of each. `inventory.ts` and `secrets.ts` read
 * the Swarm, `check.ts` finds what would differ, `plan.ts` maps it to the new nodes, and `import.ts` creates it.
 */
export { checkInventory, type Finding } from './check.ts';
export { readExport, writeExport } from './file.ts';
export { importInventory } from './import.ts';
export { type Inventory, readInventory } from './inventory.ts';
export { isReadable, readSecrets } from './secrets.ts';
