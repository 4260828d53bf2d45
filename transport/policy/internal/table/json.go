package table

import "encoding/json"

// A jsonCell is a cell as YAML would read it: a number or a boolean keeps its text.
type jsonCell string

func (c *jsonCell) UnmarshalJSON(text []byte) error {
	isText := text[0] == '"' || text[0] == '[' || text[0] == '{' || text[0] == 'n'
	if isText { // a list or an object is an error, and null is empty
		return json.Unmarshal(text, (*string)(c))
	}
	*c = jsonCell(text)
	return nil
}

// readJSON returns false if the text is not a JSON list of rows. It needs a tenth of the memory of
// the YAML parser.
func readJSON(text string) (lists [][]string, ok bool) {
	var rows [][]jsonCell
	if json.Unmarshal([]byte(text), &rows) != nil {
		return nil, false
	}
	lists = make([][]string, len(rows))
	for i, row := range rows {
		for _, cell := range row {
			lists[i] = append(lists[i], string(cell))
		}
		rows[i] = nil
	}
	return lists, true
}
