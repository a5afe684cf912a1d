/**
 * Small files that must survive any crash: replaced whole, names made durable; locks that do not survive one; and whether the machine has started anew.
 * - After a crash there is the old content or the new, never a mixture, and never none where there was one.
 * - What a resolved call did is durable; a rejected one left the old content in place.
 */
export { readBoot } from './boot.ts';
export { replaceFile, syncDirectory } from './durable.ts';
export { tryLock } from './lock.ts';
