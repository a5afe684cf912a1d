/**
 * A disk in memory, for tests of the log and for the simulator: it forgets, tears and reorders what was not synced, as a machine
 * that loses power does.
 */
export { SimulatedDisk, type SimulatedFaults } from './disk.ts';
