/**
 * The Engine API's container, image and volume endpoints for the embedded engine. This package handles only HTTP and
 * Docker's stream framing. It reaches the engine through the `LocalEngine` and `LocalImages` interfaces.
 */

export { createEmbeddedBackend } from './backend.ts';
export type { LocalImages } from './local-images.ts';
export type { BridgeNetwork, BridgeNetworkStore, ConfigNetwork, ConfigNetworkStore } from './networks.ts';
