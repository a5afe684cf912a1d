import { type Batch, batch, making, setting, traits } from './commands.ts';
import type { KnownNetwork, KnownNetworks, LocalTask } from './desired-state.ts';
import { clientRules } from './load-balancer.ts';
import { bare, MACHINE, sandboxOf } from './names.ts';
import { ruleLines } from './rules.ts';
import { portItem, taskItems } from './sandbox.ts';

/** A task's link as an engine takes it that makes the namespaces of containers itself. What the task is to have is what is planned for it. */
export interface HandedLink {
  /** Makes it, with the task's end in the machine's own namespace. */
  readonly stages: readonly (readonly Batch[])[];
  readonly gateway?: string;
  readonly routes: ReadonlyArray<{ readonly to: string; readonly via?: string }>;
}

interface Found {
  readonly network: KnownNetwork;
  readonly task: LocalTask;
}

/** The link of the task that has this address, its end called `device`; `undefined` where the node knows of none. */
export function handedLink(known: KnownNetworks, address: string, device: string): HandedLink | undefined {
  const found = find(known, address);
  if (found === undefined) return undefined;
  const { network, task } = found;
  const sandbox = sandboxOf(known.owner, network.id);
  const port = { ...portItem(task, network.mtu), peer: { namespace: MACHINE, name: device } };
  const items = taskItems(network, task);
  const ends = items.flatMap((item) => (item.kind === 'link' ? `link set dev ${device} ${traits(item)}` : []));
  const routes = items.flatMap((item) => (item.kind === 'route' ? [item] : []));
  const gateway = routes.find(({ to }) => to === 'default')?.via;
  return {
    stages: [
      // Of a container that never started.
      batch('sh', sandbox, [`ip link delete ${port.name} 2> /dev/null || true`]),
      batch('ip', MACHINE, [...making(port, sandbox).map(({ line }) => line), ...ends]),
      batch('ip', sandbox, [setting(port).line]),
    ],
    ...(gateway !== undefined && { gateway }),
    routes: routes
      .filter(({ to }) => to !== 'default')
      .map(({ to, via }) => ({ to: to.includes('/') ? to : `${to}/32`, ...(via !== undefined && { via }) })),
  };
}

/** What nft reads in the namespace of a container that has these addresses, so that it reaches the services of its networks. */
export function rulesFor(known: KnownNetworks, addresses: readonly string[]): string {
  const networks = addresses.flatMap((address) => find(known, address)?.network ?? []);
  return `${ruleLines(undefined, clientRules(networks)).join('\n')}\n`;
}

function find({ networks }: KnownNetworks, address: string): Found | undefined {
  for (const network of networks)
    for (const task of network.tasks)
      if (network.own.length > 0 && task.addresses.some((one) => bare(one) === bare(address))) return { network, task };
  return undefined;
}
