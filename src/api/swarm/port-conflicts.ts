import type { Node, Service, Task } from '../../model/index.ts';
import { portKey } from '../../model/index.ts';
import type { View } from '../../store/index.ts';

/** What a service's ports lack, for people: empty where all nodes publish them. */
export type KeptPortsOf = (service: Service) => readonly string[];

/**
 * Nodes leave a published port to a program that has it there, sshd above all. Tells of which services such ports are, as the nodes say now.
 * Walks all nodes, 1 ms at 10,000.
 */
export function keptPorts(view: View): KeptPortsOf {
  /** By port, and what is the matter with it. */
  const nodes = new Map<string, string[]>();
  for (const { ID, Description, Status } of view.list('node'))
    for (const port of Status.State === 'ready' ? (Description?.Internal?.KeptPorts ?? []) : []) {
      const key = `${port} ${Description?.Internal?.LacksNetworks ? 'closed' : 'taken'}`;
      const names = nodes.get(key) ?? [];
      nodes.set(key, names);
      names.push(Description?.Hostname ?? ID);
    }
  if (nodes.size === 0) return () => [];
  return ({ Endpoint }) =>
    (Endpoint?.Ports ?? []).flatMap((port) =>
      Object.entries(reasons).flatMap(([state, why]) => {
        const [first, ...others] = (port.PublishMode !== 'host' && nodes.get(`${portKey(port)} ${state}`)) || [];
        if (first === undefined) return [];
        const where = others.length === 0 ? first : `${first} and ${others.length} more`;
        return [`port ${port.PublishedPort}/${port.Protocol ?? 'tcp'} is ${state} on ${where}: ${why}`];
      }),
    );
}

const reasons = {
  taken: 'a program listens there',
  closed: 'a program listens there, or its daemon may have no port below 1024 without root',
} as const;

/** A task that runs as it should shows the ports of its service that some nodes don't publish: `docker service ps` has no better place. */
export function withKeptPorts(view: View, task: Task, kept: KeptPortsOf): Task {
  const { DesiredState, ServiceID, Status } = task;
  if (Status.State !== 'running' || DesiredState !== 'running' || Status.Err !== undefined) return task;
  const service = view.get('service', ServiceID);
  const found = service === undefined ? [] : kept(service);
  return found.length === 0 ? task : { ...task, Status: { ...Status, Err: found.join('; ') } };
}

/** The state of a node, with the published ports that it leaves to programs of its machine. */
export function withOwnPorts({ Description, Status }: Node): Node['Status'] {
  const ports = Description?.Internal?.KeptPorts ?? [];
  if (ports.length === 0 || Status.State !== 'ready') return Status;
  const why = Description?.Internal?.LacksNetworks
    ? 'published ports are closed here'
    : 'programs of this machine keep published ports';
  return { ...Status, Message: `${why}: ${ports.join(', ')}` };
}
