/**
 * Reads Compose projects, and translates them to the objects of a cluster.
 * - `loadProject` follows the Compose specification. Its model equals the output of `docker compose config`.
 * - `translateProject` turns that into a `Stack`. Every key takes effect, produces a note, or is a problem.
 * - The package is pure and treats its input as untrusted. Files and variables are arguments, and its work is bounded.
 */

export { type CheckoutFlags, NOTHING_DEPLOYED, ProjectInputs } from './checkout/project-inputs.ts';
export { type ProjectEdits, type Redeployment, redeploymentOf } from './checkout/redeploy.ts';
export { compareRehearsal } from './checkout/rehearsal.ts';
export { RecordedFiles, storeProject } from './checkout/store-project.ts';
export { clusterVariables, compareVariables, warnOfShadowedVariables } from './checkout/variables.ts';
export {
  fail,
  formatDiagnostic,
  type Location,
  type Note,
  type Problem,
  problemsOf,
  type UntrustedValue,
} from './diagnostics.ts';
export { stackError } from './errors.ts';
export { type FileInfo, type MemoryFile, memoryFiles, type ProjectFiles } from './files.ts';
export {
  identifyProject,
  loadProject,
  loadVariableFile,
  locateProject,
  type Project,
  type ProjectLocation,
  type ProjectRequest,
  traceVariables,
} from './load/project.ts';
export type { ClusterValue, KeptVariableFiles, VariableSource, VariableUsage } from './load/variables.ts';
export { namesResultOf } from './translate/built-images.ts';
export { serviceNameOf } from './translate/names.ts';
export { asPreview } from './translate/preview.ts';
export { directoryVolumeName, mountedFileName } from './translate/relative-mounts.ts';
export { stackRequestOf } from './translate/request.ts';
export { selectServices } from './translate/select.ts';
export type { Stack, StackBuild, StackDirectory, StackPayload, StackService, StackVolume } from './translate/stack.ts';
export { translateProject } from './translate/translate.ts';
