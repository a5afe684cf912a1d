/**
 * Reconciles Raft membership with the desired node roles: which nodes join, which leave, and when a change is unsafe.
 */

export { demoteNode, demotionPreconditions } from './demotion.ts';
export { affectsMembership, type MemberChange, type MemberPlan, type MembershipView, planMembers } from './plan.ts';
export { nodeRemoval } from './removal.ts';
