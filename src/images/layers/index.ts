/** The compression, the whiteouts and the limits of layers. Helper programs import this module instead of the whole package. */
export { decompress } from './decompress.ts';
export { WHITEOUT_PREFIX } from './layer-tree.ts';
export { MAX_PATH_BYTES } from './limits.ts';
