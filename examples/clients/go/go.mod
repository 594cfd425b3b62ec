module sidelog

go 1.22
