/** A minimal client for the daemon's API socket, used by the CLI and the lab. */
export { type ApiResponse, callApi, downloadTo, uploadTo } from './api-client.ts';
