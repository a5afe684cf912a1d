/**
 * The embedded engine runs OCI images as containers with runc or crun, without Docker.
 *
 * - Each container has a monitor (conmon) that owns its output and persists its exit code, so containers outlive the
 *   daemon.
 * - Each container has a journal record, which is replaced atomically before a state change is published. Recovery
 *   handles every state that a crash can leave (`recovery.ts`).
 * - Root file systems are mounted in the monitor's mount namespace, so container mounts never leak into the host.
 * - Security defaults match Docker's. Unsupported options are rejected by name and never ignored.
 * - The engine is independent of services, stores and other engines. It gets images through `ImageSource`.
 */
export type { ClusterImages } from './build/backend.ts';
export type { Builder } from './build/builder.ts';
export { linkMountIds } from './containers/cadvisor.ts';
export { stopForHostShutdown } from './containers/host-shutdown.ts';
export { createEmbeddedEngine, type EmbeddedEngine } from './engine.ts';
export { Launcher } from './host/launcher.ts';
export type { ImageSource } from './image-source.ts';
export type { LogShippingCounters } from './logs/shipping/log-shipping.ts';
export { networkFiles } from './spec/network-files.ts';
