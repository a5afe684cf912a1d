/**
 * Moves all nodes to certificates issued by the cluster's root CA, and completes a root rotation once they have them.
 */
export { rootRotationLoop } from './loop.ts';
