/** Raises the cluster's feature level once all participating nodes support a newer one. */
export { featureLevelLoop } from './loop.ts';
