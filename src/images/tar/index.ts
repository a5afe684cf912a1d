/** Reads and writes tar archives. Helper programs import this module, so that they do not contain the registry client. */
export { END_OF_ARCHIVE, encodeComment, encodeHeader, padding } from './encode.ts';
export { BARE_HEADER, decodeComment, MAX_COMMENT_BYTES, type TarHeader, type TarKind } from './header.ts';
export { normalizeTar } from './normalize.ts';
export { readTar, startsWithTarHeader, type TarEntry } from './reader.ts';
export { hasWildcards, nameMatcher, PathPatterns } from './wildcards.ts';
