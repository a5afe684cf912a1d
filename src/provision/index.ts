/** Sets up, upgrades and cleans up the machines of a cluster. See docs/design/packaging.md#setting-up-servers-over-ssh. */
export { runningVersion } from './install.ts';
export {
  addNodes,
  type CreateOptions,
  checkNewMachine,
  createCluster,
  type JoinOptions,
  type NodeSettings,
  type PreparedMachines,
  prepareMachines,
  TOLERANT_MANAGERS,
} from './join.ts';
export { type JoinTokens, readJoinTokens } from './join-tokens.ts';
export { type Machine, type Membership, type Report, SshSession, sshHostName } from './machine.ts';
export { getNode, listNodes, updateNode } from './nodes.ts';
export { latestVersion, Packages } from './packages.ts';
export { planReboot } from './reboot.ts';
export { demoteNode, removeNode } from './remove.ts';
export { tearDown } from './teardown.ts';
export { requireUpgradePath, upgradeCluster } from './upgrade.ts';
export { waitUntilClear } from './wait.ts';
