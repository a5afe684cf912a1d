/** Sets up, upgrades and cleans up the machines of a cluster. */
export { tearDown } from './teardown.ts';
