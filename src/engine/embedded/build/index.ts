/** The part of the builder that the client uses too. */
export { contextSources } from './context-sources.ts';
export { sourceImages } from './source-images.ts';
