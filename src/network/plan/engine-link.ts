import { type Batch, createPortCommand, deleteLinksBatch, netlinkBatch } from './commands.ts';
import type { DesiredNetwork, DesiredNetworks, LocalTask } from './desired-state.ts';
import { dockerNameServerItems } from './docker-dns-address.ts';
import { HOST_NAMESPACE, sandboxName, stripPrefixLength } from './names.ts';
import { portItem, taskItems } from './sandbox.ts';

/** A task's link for an engine that creates container namespaces itself. The routes come from the task's plan. */
export interface EngineLink {
  /** Creates the link, with the task's end in the host namespace. It fails if the task already has a link. */
  readonly creation: readonly Batch[];
  /** Removes the link if it exists. A container that never started leaves one behind. */
  readonly removal: readonly Batch[];
  readonly gateway?: string;
  readonly ipv6Gateway?: string;
  readonly routes: ReadonlyArray<{ readonly to: string; readonly via?: string }>;
}

interface TaskEndpoint {
  readonly network: DesiredNetwork;
  readonly task: LocalTask;
}

/**
 * Returns the link for the task with this address, if there is one.
 *
 * @param device The name of the task's end.
 */
export function engineLink(desired: DesiredNetworks, address: string, device: string): EngineLink | undefined {
  const found = find(desired, address);
  if (found === undefined) return undefined;
  const { network, task } = found;
  const sandbox = sandboxName(desired.owner, network.id);
  const port = portItem(task, network.mtu);
  const items = [...taskItems(network, task), ...dockerNameServerItems(network, { ...task, hasEngineResolver: true })];
  const taskEnd = items.find((item) => item.kind === 'link');
  const peer = { name: device, namespace: HOST_NAMESPACE, mtu: taskEnd?.mtu, mac: taskEnd?.mac };
  const routes = items.flatMap((item) => (item.kind === 'route' ? [item] : []));
  // The engine has no fallback routes, so it must not see a gateway that competes with a LAN's router.
  const defaults = routes.filter(({ to, isFallback }) => to === 'default' && !isFallback);
  const [gateway, ipv6Gateway] = [4, 6].map((wanted) => defaults.find(({ family }) => family === wanted)?.via);
  return {
    creation: netlinkBatch(sandbox, [createPortCommand(port, peer)]),
    removal: deleteLinksBatch(sandbox, [port.name], true),
    ...(gateway !== undefined && { gateway }),
    ...(ipv6Gateway !== undefined && { ipv6Gateway }),
    routes: routes
      .filter(({ to }) => to !== 'default')
      .map(({ to, via }) => ({ to: to.includes('/') ? to : `${to}/32`, ...(via !== undefined && { via }) })),
  };
}

function find({ networks }: DesiredNetworks, address: string): TaskEndpoint | undefined {
  for (const network of networks)
    for (const task of network.tasks)
      if (
        network.nodeAddresses.length > 0 &&
        task.addresses.some((candidate) => stripPrefixLength(candidate) === stripPrefixLength(address))
      )
        return { network, task };
  return undefined;
}
