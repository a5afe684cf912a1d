/**
 * Proxies the container, image, exec, volume and build endpoints to a Docker Engine.
 * - Clients see Ruche's API version regardless of the engine's. Requests, responses and raw streams are translated
 *   between the two.
 * - A feature that the engine is too old for is rejected by name and never silently dropped. The rules are tables by
 *   endpoint and version.
 * - Only request options and single-document responses are buffered. Everything else is streamed with backpressure.
 */

export { createDockerProxy } from './docker-proxy.ts';
export type { NameServerFor } from './networks.ts';
