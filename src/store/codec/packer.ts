import { Packr } from 'msgpackr';

/**
 * Whether the value is a model object or its `Internal` field, whose few field names repeat. The check relies on
 * non-string values, so user-supplied maps such as labels and options never match.
 */
function isModelObject(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  if ('Internal' in value) return typeof value.Internal === 'object';
  return 'Revision' in value && typeof value.Revision === 'number';
}

/**
 * The MessagePack codec of the store. Each `pack` result is self-contained and writes the field names of model objects
 * only once. Integers keep their JavaScript type: a number decodes as a number, and a bigint as a bigint.
 */
export const packer = new Packr({
  useRecords: isModelObject,
  mapsAsObjects: true,
  encodeUndefinedAsNil: false,
  copyBuffers: true,
});
