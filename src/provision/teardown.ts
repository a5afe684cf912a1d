import { existsSync, readdirSync } from 'node:fs';
import { realpath } from 'node:fs/promises';
import type { Clock } from '../base/index.ts';
import {
  DOCKER_TABLE,
  Firewall,
  HostLock,
  isOwnNamespace,
  LINK_PREFIX,
  type RunWithInput,
  tableName,
} from '../network/index.ts';
import {
  containerPids,
  forwardingMarkerPath,
  lockState,
  ownerName,
  stopIngressProxy,
  tryRemoveContainerCgroups,
} from '../node/index.ts';
import { execOutput, ifExists, tryKillAll } from '../os/index.ts';
import { provisionError } from './errors.ts';

const DEFAULT_RUN_DIRECTORY = '/run/ruche';

const run: RunWithInput = ([program = '', ...args], input) => execOutput(program, args, { input });

/**
 * Removes what a stopped daemon leaves running, as a reboot would: the containers of the embedded engine, networks,
 * firewall rules, mounts and helper processes. The state directory stays intact.
 *
 * @throws {RucheError} `already-running` if the daemon has not stopped.
 */
export async function tearDown(
  configuration: { readonly stateDirectory: string; readonly runDirectory: string },
  clock: Clock,
): Promise<void> {
  if (!existsSync(configuration.stateDirectory)) return;
  const stateDirectory = await realpath(configuration.stateDirectory);
  const unlock = await lockState(stateDirectory);
  try {
    const owner = ownerName(stateDirectory);
    await stopIngressProxy({ ...configuration, stateDirectory }, clock);
    await killContainers(owner);
    // Another run directory may be shared with other programs, so it is left for the next reboot.
    const runDirectories = configuration.runDirectory === DEFAULT_RUN_DIRECTORY ? [DEFAULT_RUN_DIRECTORY] : [];
    const targets: string[] = [];
    for (const target of (await run(['findmnt', '-ln', '-o', 'TARGET'], '')).split('\n').toReversed())
      if ([stateDirectory, ...runDirectories].some((directory) => target.startsWith(`${directory}/`)))
        targets.push(target);
    // Unmounting a recursive bind of shared mounts would also unmount the originals.
    for (const target of targets) await run(['mount', '--make-rprivate', target], '');
    for (const target of targets) await run(['umount', '--lazy', target], '');
    await removeNetworks(owner, forwardingMarkerPath(configuration.runDirectory, owner), clock);
    // The helper processes exit when their sockets are gone.
    await run(['rm', '-rf', '--one-file-system', ...runDirectories], '');
  } finally {
    await unlock();
  }
}

async function killContainers(owner: string): Promise<void> {
  const areGone =
    (await tryKillAll(() => containerPids([owner]), [owner])) && (await tryRemoveContainerCgroups([owner]));
  if (!areGone) throw provisionError('containers-survived-kill', { cgroup: owner });
}

async function removeNetworks(owner: string, markerPath: string, clock: Clock): Promise<void> {
  const lock = new HostLock({ run, owner });
  if (!(await lock.tryAcquire())) return;
  const links: Array<{ ifname: string }> = JSON.parse(await run(['ip', '-j', 'link'], ''));
  const namespaces = (ifExists(() => readdirSync('/run/netns')) ?? []).filter((name) => isOwnNamespace(owner, name));
  const commands = [
    ...links.filter(({ ifname }) => ifname.startsWith(LINK_PREFIX)).map(({ ifname }) => `link delete ${ifname}\n`),
    ...namespaces.map((name) => `netns delete ${name}\n`),
  ];
  await run(['ip', '-force', '-batch', '-'], commands.join(''));
  const tables = await run(['nft', 'list', 'tables'], '');
  for (const table of (['inet', 'netdev', 'bridge'] as const).map(tableName).concat(DOCKER_TABLE))
    if (tables.includes(`table ${table}\n`)) await run(['nft', `delete table ${table}`], '');
  await new Firewall({ run, clock, log: console, onChange: () => undefined }).remove();
  await new HostLock({ run, owner, markerPath }).restoreForwarding();
  lock.release();
}
