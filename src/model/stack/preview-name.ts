// The dashboard imports this file, so it must import only types.

/** The stack of a preview is named `STACK--preview-NAME`. No other stack may have this text in its name. */
const SEPARATOR = '--preview-';

/** A DNS label in lower case. It has no underscore, so no preview's name is a prefix of another one's objects. */
const PREVIEW_NAME = /^[a-z0-9]+(-[a-z0-9]+)*$/;

/** The names of services and secrets are cut off after 54 characters, and they must still start with `STACK_`. */
export const MAX_PREVIEW_STACK_LENGTH = 53;

export interface PreviewName {
  /** The stack of which this is a preview. */
  readonly parent: string;
  readonly name: string;
}

export const previewStackName = (parent: string, name: string): string => `${parent}${SEPARATOR}${name}`;

/** Reports whether only a preview could have this stack name. The names of objects ignore case, so this does too. */
export const isReservedForPreviews = (stack: string): boolean => stack.toLowerCase().includes(SEPARATOR);

/** Returns `undefined` unless this is the valid stack name of a preview. */
export function parsePreviewStack(stack: string | undefined): PreviewName | undefined {
  const at = stack?.indexOf(SEPARATOR) ?? -1;
  if (stack === undefined || at < 1 || stack.length > MAX_PREVIEW_STACK_LENGTH) return undefined;
  const [parent, name] = [stack.slice(0, at), stack.slice(at + SEPARATOR.length)];
  return PREVIEW_NAME.test(name) && !isReservedForPreviews(parent) ? { parent, name } : undefined;
}

/** Returns the stack of which `stack` is a preview, if it is one. */
export const parentStackOf = (stack: string | undefined): string | undefined => parsePreviewStack(stack)?.parent;

/** Returns the stack of the preview that an object is named after, as in `shop--preview-a_data`. */
export function previewOfObjectName(name: string): string | undefined {
  const stack = name.slice(0, Math.max(0, name.indexOf('_', name.indexOf(SEPARATOR))));
  return parsePreviewStack(stack) && stack;
}

/**
 * Returns the name that an object of a stack has in a preview of that stack. A fixed name gets a second underscore, which keeps the
 * external volume `data` apart from `shop_data`.
 */
export function nameInPreview({ parent, name }: PreviewName, objectName: string): string {
  const suffix = objectName.startsWith(`${parent}_`) ? objectName.slice(parent.length) : `__${objectName}`;
  return previewStackName(parent, name) + suffix;
}
