// Shares of a manager's heap limit. See "Memory" in docs/design/managers.md.

/** From this share on, the status reports the manager. */
export const HEAP_PROBLEM_PERCENT = 70;

/** From this share on, users cannot add configs and secrets. */
export const HEAP_FULL_PERCENT = 85;
