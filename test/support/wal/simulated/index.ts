/**
 * An in-memory disk for the WAL tests and the simulator. It loses, tears and reorders unsynced writes, as a real disk
 * does on power loss.
 */
export { SimulatedDisk, type SimulatedFaults } from './disk.ts';
