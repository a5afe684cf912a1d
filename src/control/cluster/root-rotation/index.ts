/** Moves all nodes to certificates from the cluster's root CA, and then completes a root rotation. */
export { rootRotationLoop } from './loop.ts';
