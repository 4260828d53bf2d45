// The tenants that fair limits have cut back in the last minute.
"use strict";

const MAX_SHARE_ROWS = 20;

const sharesTable = new Table("shares", [
  { ...textColumn("Tenant", tenant => tenant.tenant, "key"), cell: tenant => keyLink(tenant.tenant) },
  { ...textColumn("Shared key", tenant => tenant.key, "key optional"), cell: tenant => keyLink(tenant.key) },
  textColumn("Rule", ruleName, "optional"),
  { label: "Weight", className: "right optional", cell: tenant => formatCount(tenant.weight), sortBy: tenant => tenant.weight },
  {
    label: "Share",
    className: "right",
    cell: tenant => `${formatCount(tenant.share)} of ${tenant.limit}`,
    sortBy: tenant => tenant.share,
  },
  { label: "Denied", className: "right", cell: cutBackCell, sortBy: tenant => tenant.denied },
  { label: "Last denied", className: "right optional", cell: tenant => `${Math.floor(tenant.ago_ms / SECOND)} s ago` },
], { rowID: tenant => JSON.stringify([ruleName(tenant), tenant.limit, tenant.key, tenant.tenant]), sortedBy: "Denied" });

function cutBackCell(tenant) {
  const count = formatCount(tenant.denied);
  return tenant.shadow ? span("soft", `${count} (dry run)`) : span("denied", count);
}

// drawShares hides the section while no tenant is cut back.
function drawShares({ tenants, missing }) {
  $("fair").hidden = tenants.length === 0;
  sharesTable.show(tenants.slice(0, MAX_SHARE_ROWS), "");
  const notes = [
    tenants.length > MAX_SHARE_ROWS && `The ${MAX_SHARE_ROWS} most denied of ${plural(tenants.length, "tenant")}.`,
    missing && `The denials at ${formatNames(missing)} are not included.`,
  ];
  $("shares-note").textContent = notes.filter(Boolean).join(" ");
}
