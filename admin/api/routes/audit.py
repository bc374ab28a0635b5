"""List the audit trail."""

from fastapi import APIRouter

from admin.api.caller import Administrator, AppServices
from admin.api.paging import Limit, Offset, Page, Search
from sluicemq.identity.audit import AuditEntry

router = APIRouter(prefix="/audit", tags=["audit trail"])


@router.get("")
def list_audit_entries(
    _: Administrator, services: AppServices, search: Search = "", offset: Offset = 0, limit: Limit = 100
) -> Page[AuditEntry]:
    """List logins and changes, newest first."""
    total = services.audit.count(search)
    return Page(total=total, items=list(services.audit.entries(search, min(offset, total), limit)))
