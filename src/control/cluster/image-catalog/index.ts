/** Decisions about images without a registry, their copies on the managers, and the cluster's registry credentials. */
export { type CopyReport, recordCopy } from './copies.ts';
export { currentImages } from './current.ts';
export { essentialImageUses, expireOldestRevision, expireUploadedBuilds } from './low-space.ts';
export { clusterCredentials, credentialRefreshJob, registryLoginCreation } from './registry-logins.ts';
export { findUpload, uploadCreation, uploadExpiry } from './uploads.ts';
export { type ImageUse, imagesOfStack, imagesToReplicate, imageUses, neededImages } from './uses.ts';
