import type { Duplex } from 'node:stream';
import type { TunnelCaller } from '../../api/index.ts';
import type { Node, NodeId } from '../../model/index.ts';
import { apiTunnel, apiViewer, type Peers, Tunnel } from '../../rpc/index.ts';

/** Serves the API on a connection from another node. It throws if the API is not available. */
export type AcceptTunnel = (connection: Duplex, caller: TunnelCaller) => void;

/** Accepts API connections from managers, and relays those that are meant for a worker with a session on this node. */
export function serveApiTunnels(peers: Peers, self: NodeId, accept: AcceptTunnel): void {
  peers.handleStream(apiTunnel, async (stream, { nodeId }, { from, signal }) => {
    // Only managers may call the method, and their certificates have a node ID.
    if (nodeId === self) return accept(new Tunnel(stream), { kind: 'node', nodeId: from.nodeId as NodeId });
    const onward = await peers.open(nodeId, apiTunnel, { nodeId }, { signal });
    Tunnel.splice(new Tunnel(stream), new Tunnel(onward));
  });
  peers.handleStream(apiViewer, async (stream, _request, { from }) =>
    accept(new Tunnel(stream), { kind: 'viewer', nodeId: from.nodeId as NodeId }),
  );
}

/** Connects to the read-only API of a manager. */
export async function openViewerTunnel(peers: Peers, manager: NodeId, signal: AbortSignal): Promise<Duplex> {
  return new Tunnel(await peers.open(manager, apiViewer, undefined, { signal }));
}

/** Connects to the API of another node. Workers do not listen, so the manager that has a worker's session relays. */
export async function openApiTunnel(peers: Peers, self: NodeId, node: Node, signal: AbortSignal): Promise<Duplex> {
  const { SessionOwner = self } = node.Internal;
  const via = SessionOwner === self ? node.ID : SessionOwner;
  return new Tunnel(await peers.open(via, apiTunnel, { nodeId: node.ID }, { signal }));
}
