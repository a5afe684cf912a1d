/** A minimal client for the daemon's API over a Unix socket, TCP, TLS or SSH, used by the CLI and the lab. */
export {
  type DaemonAddress,
  describeCluster,
  dockerAddress,
  formatAddress,
  parseEndpoint,
  readDockerConfig,
} from './address.ts';
export {
  type ApiResponse,
  type ApiTarget,
  callApi,
  downloadTo,
  fetchApi,
  openDownload,
  openPost,
  putBytes,
  responseError,
  singleManager,
  streamTransport,
  streamUpload,
  upgradeApi,
  uploadTo,
} from './api-client.ts';
export { readContainerPath, statContainerPath, writeContainerPath } from './container-files.ts';
export { LoginContext } from './context.ts';
export { demultiplex } from './demultiplex.ts';
export { downloadEndpointCa, fingerprintOf } from './endpoint-ca.ts';
export { clientError } from './errors.ts';
export { readSession, withFailover, withoutFailover } from './failover.ts';
export { followFeed } from './live/feed.ts';
export { type LogLine, mergeLogLines, readLog } from './live/logs.ts';
export { linesOf } from './live/transport.ts';
export { tokenAddress } from './token-address.ts';
