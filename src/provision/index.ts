/** Sets up, upgrades and cleans up the machines of a cluster. See docs/decisions/48-setup-over-ssh.md. */
export { addNodes, type CreateOptions, createCluster, type JoinOptions } from './join.ts';
export { type JoinTokens, readJoinTokens } from './join-tokens.ts';
export { type Machine, SshSession } from './machine.ts';
export { Packages } from './packages.ts';
export { removeNode } from './remove.ts';
export { tearDown } from './teardown.ts';
export { upgradeCluster } from './upgrade.ts';
export { waitUntilClear } from './wait.ts';
