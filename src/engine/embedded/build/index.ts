/** The part of the builder that the client uses too. */
export { sourceImages } from './source-images.ts';
