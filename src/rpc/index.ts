/**
 * What machines say to each other, and how it travels.
 * - `Peers`: calls and streams between nodes, over mutual TLS or in memory. `clusterMethods` is the one table of who may call what.
 * - Agents and managers talk through a `Transport`: in memory, or as a stream of `Peers`.
 * - Every message passes its codec, also in memory. Formats carry a version from the first byte. There is a limit on everything.
 */

export { rpcError } from './errors.ts';
export {
  type AttachableNetwork,
  type ContainerOfAttachment,
  certificateRenew,
  clusterMethods,
  imageArchive,
  imageById,
  imageHeld,
  managerResign,
  type NetworksChange,
  networkAttach,
  networkDescribe,
  networkDetach,
  networkFind,
  networksKnown,
  nodeRole,
  nodeTwin,
  raftMessages,
  raftSnapshot,
  type TaskLogsRequest,
  taskLogs,
} from './protocol/cluster-methods.ts';
export { type Codec, nothing, opaque, packed } from './protocol/codec.ts';
export {
  decodeAgentMessage,
  decodeManagerMessage,
  encodeAgentMessage,
  encodeManagerMessage,
  MAX_DESCRIPTION_BYTES,
  MAX_MESSAGE_BYTES,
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
  RemoteManager,
  Trust,
} from './protocol/messages.ts';
export { isSameAssignment } from './protocol/messages.ts';
export type { Caller, CallMethod, From, Method, StreamMethod } from './protocol/method.ts';
export {
  MAX_QUEUED_MESSAGES,
  type MemoryPair,
  memoryPair,
  memoryTransport,
  type Schedule,
} from './transport/agent/memory-transport.ts';
export {
  type AgentTransportOptions,
  agentTransport,
  type JoinTransportOptions,
  joinTransport,
  serveAgentStreams,
} from './transport/agent/stream-transport.ts';
export type { AgentConnection, Connection, ManagerConnection, Transport } from './transport/agent/transport.ts';
export { type Hello, ownVersions, type Versions } from './transport/framing/hello.ts';
export type { Link, LinkListener } from './transport/link.ts';
export type { Target } from './transport/peers/connections.ts';
export type { Arrival, CertificateFacts, Judge, Network, Remote, ShownCertificate } from './transport/peers/network.ts';
export { Peers, type PeersOptions } from './transport/peers/peers.ts';
export { type RefusalEvent, RefusalLog } from './transport/peers/rejection-log.ts';
export type { CallContext, CallOptions } from './transport/streams/calls.ts';
export type { Stream } from './transport/streams/message-stream.ts';
export type { ReadShown, TlsMeans } from './transport/tls/credentials.ts';
export { type ListenOptions, listenTls, type TlsListener } from './transport/tls/listen.ts';
export { tlsNetwork } from './transport/tls/network.ts';
