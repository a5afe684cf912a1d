import { type Node, portKey, type Service, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** Returns one user-facing message for each port of a service that some node cannot publish. */
export type PortConflictLookup = (service: Service) => readonly string[];

/**
 * Collects the port conflicts that nodes currently report, and returns a lookup by service. A node does not publish a
 * port that a host process (typically sshd) is already listening on.
 */
export function findPortConflicts(view: View): PortConflictLookup {
  /** Hostnames, keyed by port and conflict type. */
  const nodes = new Map<string, string[]>();
  for (const { ID, Description, Status } of view.find('node', 'has', 'portConflicts'))
    for (const port of Status.State === 'ready' ? (Description?.Internal?.ConflictingPorts ?? []) : []) {
      const key = `${port} ${Description?.Internal?.OverlayUnsupported ? 'closed' : 'taken'}`;
      const names = nodes.get(key) ?? [];
      nodes.set(key, names);
      names.push(Description?.Hostname ?? ID);
    }
  if (nodes.size === 0) return () => [];
  return ({ Endpoint }) =>
    (Endpoint?.Ports ?? []).flatMap((port) =>
      Object.entries(reasons).flatMap(([state, reason]) => {
        const [first, ...others] = (port.PublishMode !== 'host' && nodes.get(`${portKey(port)} ${state}`)) || [];
        if (first === undefined) return [];
        const nodeList = others.length === 0 ? first : `${first} and ${others.length} more`;
        return [`port ${port.PublishedPort}/${port.Protocol ?? 'tcp'} is ${state} on ${nodeList}: ${reason}`];
      }),
    );
}

const reasons = {
  taken: 'a host process is listening on it',
  closed: 'a host process is listening on it, or the daemon needs root to bind ports below 1024',
} as const;

/**
 * Adds the service's port conflicts to the error field of a running task that has no other error. That field is the
 * only place where `docker service ps` can display them.
 */
export function withPortConflicts(view: View, task: Task, conflictsFor: PortConflictLookup): Task {
  const { DesiredState, ServiceID, Status } = task;
  if (Status.State !== 'running' || DesiredState !== 'running' || Status.Err !== undefined) return task;
  const service = view.get('service', ServiceID);
  const conflicts = service === undefined ? [] : conflictsFor(service);
  return conflicts.length === 0 ? task : { ...task, Status: { ...Status, Err: conflicts.join('; ') } };
}

/** Returns a node's status, with a message that lists the ports it cannot publish. */
export function statusWithPortConflicts({ Description, Status }: Node): Node['Status'] {
  const ports = Description?.Internal?.ConflictingPorts ?? [];
  if (ports.length === 0 || Status.State !== 'ready') return Status;
  const reason = Description?.Internal?.OverlayUnsupported
    ? 'published ports are closed on this node'
    : 'published ports are in use by host processes';
  return { ...Status, Message: `${reason}: ${ports.join(', ')}` };
}
