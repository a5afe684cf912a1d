/**
 * Resolves image tags, and copies the images that have no registry between nodes.
 */

export { toBuffers } from './byte-streams.ts';
export { runCredentialHelper } from './credential-helper.ts';
export { ImageReplicas, isMiss } from './image-replicas.ts';
export { ImageReplicator } from './image-replicator.ts';
export { ManagerImageResolver } from './image-resolver.ts';
export { transferFailure } from './image-search.ts';
export { ImageUploads } from './image-uploads.ts';
export { ImageVolumes } from './image-volumes.ts';
export { type LayerLoader, loadLayers, serveLayers } from './layer-transfer.ts';
export { managerSource } from './manager-source.ts';
export { queryRegistryCredentials, serveRegistryCredentials } from './registry-credentials.ts';
export { fetchWholeArchive, serveWholeArchives } from './whole-archives.ts';
