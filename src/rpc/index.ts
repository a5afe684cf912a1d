/**
 * The RPC protocol between nodes and its transports.
 * - `Peers` provides calls and streams over mutual TLS or in memory. `clusterMethods` lists every method and its
 *   allowed callers.
 * - Agents talk to managers through a `Transport`, either in memory or over a `Peers` stream.
 * - `node-calls/` lets a manager call any node, including a worker, through a tunnel to its API.
 * - Every message is encoded and decoded, even in memory. Formats are versioned, and all sizes and queues are bounded.
 */

export { rpcError } from './errors.ts';
export { callNode, connectToNode, type NodeTarget, streamFromNode } from './node-calls/client.ts';
export {
  decodeMessages,
  matching,
  type NodeEndpoint,
  type NodeMethod,
  nodeReason,
  parseNodeJson,
} from './node-calls/method.ts';
export type { CallerInfo } from './protocol/caller.ts';
export {
  type AttachableNetwork,
  type AttachedContainer,
  apiTunnel,
  apiViewer,
  certificateRenew,
  clusterMethods,
  imageArchive,
  imageChunks,
  imageDescribe,
  imageExists,
  imageFetch,
  imageNeeded,
  imageResolve,
  imageSizes,
  type LoadReport,
  managerLoad,
  managerResign,
  managerVerify,
  type NetworksChange,
  networkAttach,
  networkDescribe,
  networkDetach,
  networkFind,
  networksSync,
  nodeAncestry,
  nodeDuplicate,
  nodeHandover,
  nodeLeave,
  nodeRole,
  previewBudgets,
  previewEvict,
  raftMessages,
  raftSnapshot,
  registryCredentials,
  type TaskLogsRequest,
  taskLogs,
  usageQuery,
} from './protocol/cluster-methods.ts';
export { nothing, opaque } from './protocol/codec.ts';
export {
  decodeAgentMessage,
  decodeManagerMessage,
  encodeAgentMessage,
  encodeManagerMessage,
  MAX_DESCRIPTION_BYTES,
} from './protocol/message-codec.ts';
export type {
  AgentMessage,
  AssignedTask,
  Assignments,
  ClusterLevel,
  Fence,
  LogOptions,
  LogRecord,
  ManagerMessage,
  RecordDigest,
  RecordGroup,
  RemoteManager,
  SessionRetry,
  Trust,
} from './protocol/messages.ts';
export { isSameAssignment, MAX_BATCH_STATUSES, MAX_RECORD_DIGESTS } from './protocol/messages.ts';
export type { CallMethod, StreamMethod } from './protocol/method.ts';
export { MAX_STATUS_PORTS } from './protocol/model-schemas.ts';
export { type RecordDecoder, sharedRecordDecoder } from './protocol/record-codec.ts';
export { digestRecords, updateDigest } from './protocol/record-digest.ts';
export { memoryPair, memoryTransport, type Schedule } from './transport/agent/memory-transport.ts';
export { agentTransport, joinTransport, serveAgentStreams } from './transport/agent/stream-transport.ts';
export type { AgentConnection, Connection, ManagerConnection, Transport } from './transport/agent/transport.ts';
export type { CloseListener, Link, LinkListener } from './transport/link.ts';
export type { Authorizer, PeerLink, Remote } from './transport/peers/network.ts';
export { Peers, type PeersOptions } from './transport/peers/peers.ts';
export { type RejectionEvent, RejectionLog } from './transport/peers/rejection-log.ts';
export type { Stream } from './transport/streams/message-stream.ts';
export { Tunnel } from './transport/streams/tunnel.ts';
export type { CertificateReader, TlsCredentials } from './transport/tls/credentials.ts';
export { isHostRunning } from './transport/tls/host-probe.ts';
export { listenTls, type TlsListener } from './transport/tls/listen.ts';
export { tlsNetwork } from './transport/tls/network.ts';
export {
  type HostState,
  PROBE_PORT,
  probeTasks,
  respondToTaskProbes,
  type TaskProbeResponder,
} from './transport/tls/task-probe.ts';
