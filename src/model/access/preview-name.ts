// The dashboard imports this file, so it must import only types.

/** The stack of a preview is named `STACK--preview-NAME`. No other stack may have this text in its name. */
const SEPARATOR = '--preview-';

/** A clone is a sealed preview that the cluster makes itself. Its stack is named `STACK--clone-ID`. */
const CLONE_NAME = /^(.+)--clone-[0-9a-f]{6}$/;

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

/** @param id Six hexadecimal digits. */
export const cloneStackName = (parent: string, id: string): string => `${parent}--clone-${id}`;

/** Reports whether only a preview or a clone could have this stack name. The names of objects ignore case, so this does too. */
export function isReservedForPreviews(stack: string): boolean {
  return stack.toLowerCase().includes(SEPARATOR) || CLONE_NAME.test(stack.toLowerCase());
}

/** Returns the stack of which `stack` is a clone, if it is one. */
export function stackOfClone(stack: string | undefined): string | undefined {
  if (stack === undefined || stack.length > MAX_PREVIEW_STACK_LENGTH) return undefined;
  const parent = CLONE_NAME.exec(stack)?.[1];
  return parent === undefined || isReservedForPreviews(parent) ? undefined : parent;
}

/** Returns `undefined` unless this is the valid stack name of a preview. */
export function parsePreviewStack(stack: string | undefined): PreviewName | undefined {
  const at = stack?.indexOf(SEPARATOR) ?? -1;
  if (stack === undefined || at < 1 || stack.length > MAX_PREVIEW_STACK_LENGTH) return undefined;
  const [parent, name] = [stack.slice(0, at), stack.slice(at + SEPARATOR.length)];
  return PREVIEW_NAME.test(name) && !isReservedForPreviews(parent) ? { parent, name } : undefined;
}

/** Returns the stack of which `stack` is a preview or a clone, if it is one. */
export function parentStackOf(stack: string | undefined): string | undefined {
  return parsePreviewStack(stack)?.parent ?? stackOfClone(stack);
}

/** Returns the stack of the preview or the clone that an object is named after, as in `shop--preview-a_data`. */
export function previewOfObjectName(name: string): string | undefined {
  const stack = /^.+?--(preview-[^_]+|clone-[0-9a-f]{6})(?=_)/.exec(name)?.[0];
  return parentStackOf(stack) && stack;
}

/**
 * Returns the name that an object of a stack has in a preview of that stack. A fixed name gets a second underscore, which keeps the
 * external volume `data` apart from `shop_data`.
 */
export function nameInPreview({ parent, name }: PreviewName, objectName: string): string {
  return nameInCopy(previewStackName(parent, name), parent, objectName);
}

/** Like `nameInPreview`, for the stack of a preview or of a clone. */
export function nameInCopy(copy: string, parent: string, objectName: string): string {
  return copy + (objectName.startsWith(`${parent}_`) ? objectName.slice(parent.length) : `__${objectName}`);
}
