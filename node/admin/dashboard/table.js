// A table that is sorted by a click on a column heading.
"use strict";

// A column has a label, a className, and a function cell that returns a row's content. A sortable
// column also has a function sortBy that returns a string, a number, or a list of numbers. Numbers
// are sorted in descending order first, unless the column has ascending.
class Table {
  constructor(id, columns, { rowID, sortedBy, onSort }) {
    this.element = $(id);
    this.columns = columns;
    this.rowID = rowID;
    this.onSort = onSort ?? (() => this.show(this.rows, this.emptyText));
    this.sortColumn = columns.find(column => column.label === sortedBy);
    this.reversed = false;
  }

  sorted(rows) {
    const column = this.sortColumn;
    if (!column) return rows;
    const sign = this.isAscending() ? 1 : -1;
    return rows.toSorted((a, b) => sign * compareValues(column.sortBy(a), column.sortBy(b)));
  }

  isAscending() {
    return Boolean(this.sortColumn.ascending) !== this.reversed;
  }

  show(rows, emptyText) {
    this.rows = rows;
    this.emptyText = emptyText;
    this.showInOrder(this.sorted(rows), emptyText);
  }

  showInOrder(rows, emptyText) {
    if (rows.length === 0) {
      render(this.element, el("caption", { className: "soft" }, emptyText));
      return;
    }
    const head = el("tr", { dataset: { id: "head" } }, ...this.columns.map(column => this.heading(column)));
    render(this.element, head, ...rows.map((row, i) => {
      const cells = this.columns.map(column => el("td", { className: column.className ?? "" }, column.cell(row)));
      return el("tr", { dataset: { id: "row " + (this.rowID?.(row) ?? i) } }, ...cells);
    }));
  }

  heading(column) {
    const heading = el("th", { className: column.className ?? "" });
    heading.append(column.sortBy ? el("button", { onclick: () => this.sortByColumn(column) }, column.label) : column.label);
    if (column === this.sortColumn) heading.setAttribute("aria-sort", this.isAscending() ? "ascending" : "descending");
    return heading;
  }

  sortByColumn(column) {
    this.reversed = column === this.sortColumn && !this.reversed;
    this.sortColumn = column;
    this.onSort();
  }
}

const collator = new Intl.Collator("en", { numeric: true });

function compareValues(a, b) {
  if (typeof a === "string") return collator.compare(a, b);
  if (Array.isArray(a)) return a.map((value, i) => compareValues(value, b[i])).find(order => order !== 0) ?? 0;
  return a === b ? 0 : a - b;
}

const textColumn = (label, text, className) => ({ label, className, cell: text, sortBy: text, ascending: true });
