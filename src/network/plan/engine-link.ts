import { type Batch, batch, configureLinkCommand, createLinkCommands, linkAttributes } from './commands.ts';
import type { DesiredNetwork, DesiredNetworks, LocalTask } from './desired-state.ts';
import { HOST_NAMESPACE, sandboxName, stripPrefixLength } from './names.ts';
import { portItem, taskItems } from './sandbox.ts';

/** A task's link for an engine that creates container namespaces itself. The routes come from the task's plan. */
export interface EngineLink {
  /** The stages that create the link, with the task's end in the host namespace. */
  readonly stages: readonly (readonly Batch[])[];
  readonly gateway?: string;
  readonly ipv6Gateway?: string;
  readonly routes: ReadonlyArray<{ readonly to: string; readonly via?: string }>;
}

interface TaskEndpoint {
  readonly network: DesiredNetwork;
  readonly task: LocalTask;
}

/** Returns the link for the task with this address, if there is one. `device` names the task's end. */
export function engineLink(desired: DesiredNetworks, address: string, device: string): EngineLink | undefined {
  const found = find(desired, address);
  if (found === undefined) return undefined;
  const { network, task } = found;
  const sandbox = sandboxName(desired.owner, network.id);
  const port = { ...portItem(task, network.mtu), peer: { namespace: HOST_NAMESPACE, name: device } };
  const items = taskItems(network, task);
  const ends = items.flatMap((item) => (item.kind === 'link' ? `link set dev ${device} ${linkAttributes(item)}` : []));
  const routes = items.flatMap((item) => (item.kind === 'route' ? [item] : []));
  // The engine has no fallback routes, so it must not see a gateway that competes with a LAN's router.
  const defaults = routes.filter(({ to, isFallback }) => to === 'default' && !isFallback);
  const [gateway, ipv6Gateway] = [4, 6].map((wanted) => defaults.find(({ family }) => family === wanted)?.via);
  return {
    stages: [
      // Remove a leftover from a container that never started.
      batch('sh', sandbox, [`ip link delete ${port.name} 2> /dev/null || true`]),
      batch('ip', HOST_NAMESPACE, [...createLinkCommands(port, sandbox).map(({ line }) => line), ...ends]),
      batch('ip', sandbox, [configureLinkCommand(port).line]),
    ],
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
