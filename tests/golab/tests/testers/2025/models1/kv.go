package models

var Model = struct{ Step func() }{
	Step: func() {},
}
